---
# SPDX-License-Identifier: Apache-2.0
# Files on the controller as for Valkey. PostgreSQL and etcd have one password a user, so what overlaps is told in docs/rotate_passwords.md.
- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: ../_common/check_etcd_alarms.yml
  tags: [postgresql]

- name: Make new passwords, unless a rotation is under way
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  tasks:
    - name: Gather facts
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        rolespec_validate: false

    - name: Validate the given passwords and generate the others
      holdfast.persistence._password_rotation:
        engine: patroni
        step: begin
      run_once: true
      when: not __options.rotate_passwords_finish

- name: A user of etcd with the new password
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  tasks:
    - name: Keep a temporary etcd user for Patroni
      ansible.builtin.include_role:
        name: holdfast.persistence.etcd
        tasks_from: access.yml
      when: not __options.rotate_passwords_finish

- name: Patroni logs in to etcd as that user
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  tasks:
    - name: Tell Patroni
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: configure.yml
      when: not __options.rotate_passwords_finish and not ansible_check_mode

    - name: Make the new passwords current on the controller
      holdfast.persistence._password_rotation:
        engine: patroni
        step: switch
      run_once: true
      when: not __options.rotate_passwords_finish

- name: Etcd takes the new passwords
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  tasks:
    - name: Change the passwords of etcd's users
      ansible.builtin.include_role:
        name: holdfast.persistence.etcd
        tasks_from: access.yml
      when: not __options.rotate_passwords_finish

- name: Change the passwords of PostgreSQL
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  tasks:
    - name: Write the files of Patroni
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: configure.yml
      vars:
        __patroni_start: false
      when: "'postgresql' in group_names and not __options.rotate_passwords_finish"

    - name: Write the files of PgBouncer
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbouncer
        rolespec_validate: false
      vars:
        __pgbouncer_start: false
      when: "'balancer' in group_names and not __options.rotate_passwords_finish"

    - name: Change the passwords in PostgreSQL and reload the pools at once
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: passwords.yml
      when: "'postgresql' in group_names and not __options.rotate_passwords_finish"

    - name: Switch Patroni and the replicas to the new passwords
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: configure.yml
      when: "'postgresql' in group_names and not __options.rotate_passwords_finish"

    - name: Switch PgBouncer's lookups to the new passwords
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbouncer
        rolespec_validate: false
      when: "'balancer' in group_names and not __options.rotate_passwords_finish"

- name: Backups log in with the new passwords
  ansible.builtin.import_playbook: backup.yml
  tags: [postgresql]

- name: Prove that the new passwords work
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  tasks:
    - name: See every member stream
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: rotate_prove.yml
      when: not ansible_check_mode

    - name: Delete the old passwords
      holdfast.persistence._password_rotation:
        engine: patroni
        step: finish
      run_once: true
      when: __options.rotate_passwords_finish

- name: The user of etcd that stood in goes
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [postgresql]
  tasks:
    - name: Remove the temporary etcd user
      ansible.builtin.include_role:
        name: holdfast.persistence.etcd
        tasks_from: access.yml
      vars:
        __etcd_rotated: true
