---
# SPDX-License-Identifier: Apache-2.0
# On the controller NAME is the current password, NAME.next the coming one, NAME.previous the one before. The servers take all
# that exist, so every moment between two steps is sound, and the next run continues from there.
- name: Servers learn the new passwords
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  tasks:
    - name: Generate new passwords, unless a rotation is in progress
      holdfast.persistence._password_rotation:
        engine: valkey
        step: begin
      run_once: true
      when: not __options.rotate_passwords_finish

    - name: Make the servers accept both passwords
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: configure.yml
      when: not __options.rotate_passwords_finish

- name: Replicas, timers and the controller use the new passwords
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  tasks:
    - name: Switch
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: rotate_switch.yml
      when: not __options.rotate_passwords_finish

- name: Give the balancers the new Sentinel password
  hosts: balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  tasks:
    - name: Reconfigure HAProxy
      ansible.builtin.include_role:
        name: holdfast.persistence.haproxy
        rolespec_validate: false
      when: cluster_plan.valkey.mode == 'replication'

- name: Backups log in with the new passwords
  ansible.builtin.import_playbook: backup.yml
  tags: [valkey]

- name: The old passwords end
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  tasks:
    - name: End the old passwords
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: rotate_finish.yml
      when: __options.rotate_passwords_finish
