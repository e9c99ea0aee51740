---
# SPDX-License-Identifier: Apache-2.0
# Rotates the generated passwords without dropping connections; see specs/rotate_passwords.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: rotate_passwords

- name: Verify the backup passphrases and check for other clusters
  ansible.builtin.import_playbook: _common/check_destinations.yml
  tags: [always]

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: reconfigure
  when: groups['__left_out'] is not defined
  tags: [postgresql]

- name: Rotate the PostgreSQL, PgBouncer and etcd passwords
  hosts: "postgresql:etcd:balancer:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  vars:
    __operation: rotate_postgresql_passwords
  tasks:
    - name: Gather facts
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        rolespec_validate: false

    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Rotate the Valkey passwords
  hosts: "valkey:balancer:postgresql:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  vars:
    __operation: rotate_valkey_passwords
  tasks:
    - name: Gather facts
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        rolespec_validate: false

    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Update the monitoring credentials
  ansible.builtin.import_playbook: _site/monitoring.yml
  # Runs for either engine, because metrics collection would fail once the old passwords are revoked.
  tags: [postgresql, valkey]

- name: Back up the new secrets to the hosts
  ansible.builtin.import_playbook: _site/record_state.yml
