---
# SPDX-License-Identifier: Apache-2.0
# Restores one database, single tables, or the roles, from a dump or from a physical backup, while the cluster serves.
# `-e restore_database=orders`, `-e restore_into=orders_yesterday`, `-e restore_tables=[public.items]`, `-e restore_label=…`,
# `-e restore_kind=` full, schema, data or globals, `-e restore_replace=true`, `-e restore_source=physical` with
# `-e restore_type=time -e restore_target=…`. With --check it only says what it would do.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: restore_logical

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Open PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: present

- name: Restore
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __program_request:
      source: "{{ __options.restore_source }}"
      database: "{{ __options.restore_database }}"
      into: "{{ __options.restore_into }}"
      label: "{{ __options.restore_label }}"
      kind: "{{ __options.restore_kind }}"
      tables: "{{ __options.restore_tables }}"
      replace: "{{ __options.restore_replace }}"
      type: "{{ __options.restore_type }}"
      target: "{{ __options.restore_target }}"
      exclusive: "{{ __options.restore_exclusive }}"
      timeline: "{{ __options.restore_timeline }}"
      system_identifier: "{{ __options.restore_system_identifier }}"
      parallel: "{{ __options.restore_parallel }}"
      timeout: "{{ __options.restore_timeout }}"
  tasks:
    - name: Restore
      ansible.builtin.import_tasks: _common/tasks/run_backup_program.yml
      vars:
        __program_command: restore

- name: Close PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: absent

- name: Fail if the backup program failed
  ansible.builtin.import_playbook: _common/backup_result.yml
