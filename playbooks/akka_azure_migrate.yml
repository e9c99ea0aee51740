---
# SPDX-License-Identifier: Apache-2.0
# Brings events and snapshots of Akka.Persistence.Azure into tables that the application has made. This machine reads Azure, with the
# connection string in AZURE_STORAGE_CONNECTION_STRING; the backup host writes. `-e akka_azure_migrate_database=DB`,
# `-e akka_azure_migrate_mapping=` default or postgresql, `-e akka_azure_migrate_table=` and `-e akka_azure_migrate_container=` as the plugin
# has them. Run it while actors work, and once more when they have stopped. With --check it only says what it would bring.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: akka_azure_migrate

- name: Read the journal in Azure
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Refuse without the database of the journal
      ansible.builtin.assert:
        that: __options.akka_azure_migrate_database | length > 0
        fail_msg: "akka_azure_migrate_database is missing: name the database of the journal. Nothing was read."
        quiet: true

    - name: Ask what PostgreSQL has
      holdfast.persistence._backup_command:
        arguments: [events-known]
        request:
          database: "{{ __options.akka_azure_migrate_database }}"
          mapping: "{{ __options.akka_azure_migrate_mapping }}"
          schema: "{{ __options.akka_azure_migrate_schema }}"
          snapshot_schema: "{{ __options.akka_azure_migrate_snapshot_schema }}"
      register: __program_result
      changed_when: false
      check_mode: false

    # The archive is only on its way, and deleted at the end: it is no change.
    - name: Read what Azure has beyond that
      holdfast.persistence._akka_azure_migrate:
        connection_string: "{{ __options.akka_azure_migrate_connection_string
          or ('' if __options.akka_azure_migrate_account else lookup('ansible.builtin.env', 'AZURE_STORAGE_CONNECTION_STRING')) or omit }}"
        account: "{{ __options.akka_azure_migrate_account or omit }}"
        table: "{{ __options.akka_azure_migrate_table }}"
        container: "{{ __options.akka_azure_migrate_container }}"
        snapshots_folder: "{{ __options.akka_azure_migrate_snapshots_folder }}"
        accept_adapters: "{{ __options.akka_azure_migrate_accept_adapters }}"
        mapping: "{{ __options.akka_azure_migrate_mapping }}"
        known: "{{ __program_result.output }}"
        folder: "{{ __options.akka_azure_migrate_dir or cluster_plan.secrets_dir ~ '/azure' }}"
      delegate_to: localhost
      vars:
        ansible_become: false
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
      register: __azure_read
      changed_when: false

    - name: Show what Azure has
      ansible.builtin.debug:
        msg: "{{ __azure_read | dict2items
          | selectattr('key', 'in', ['actors', 'events', 'snapshots', 'foreign_snapshots', 'half_written', 'left_behind']) | items2dict }}"

    - name: Make room for the archive
      ansible.builtin.file:
        path: "{{ cluster_plan.backup.dir }}/azure/events/{{ __azure_read.label }}"
        state: directory
        group: holdfast-backup
        mode: "0750"
      changed_when: false
      when: not ansible_check_mode

    - name: Carry the archive to the backup host
      ansible.builtin.copy:
        src: "{{ __azure_read.path }}/"
        dest: "{{ cluster_plan.backup.dir }}/azure/events/{{ __azure_read.label }}/"
        group: holdfast-backup
        mode: "0640"
        directory_mode: "0750"
      changed_when: false
      when: not ansible_check_mode

- name: Open PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: present
  when: not ansible_check_mode

- name: Write the journal in PostgreSQL
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Import and prove the archive
      ansible.builtin.import_tasks: _common/tasks/run_backup_program.yml
      vars:
        __program_command: events-import
        __program_request:
          kind: akka
          folder: "{{ cluster_plan.backup.dir }}/azure"
          archive: "{{ __azure_read.label }}"
          database: "{{ __options.akka_azure_migrate_database }}"
          mapping: "{{ __options.akka_azure_migrate_mapping }}"
          schema: "{{ __options.akka_azure_migrate_schema }}"
          snapshot_schema: "{{ __options.akka_azure_migrate_snapshot_schema }}"
          offsets: "{{ __options.akka_azure_migrate_offsets }}"
      when: not ansible_check_mode

- name: Close PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: absent
  when: not ansible_check_mode

- name: Fail if the backup program failed
  ansible.builtin.import_playbook: _common/backup_result.yml

- name: Delete the archive
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Delete the archive on the backup host
      ansible.builtin.file:
        path: "{{ cluster_plan.backup.dir }}/azure"
        state: absent
      changed_when: false
      when: not ansible_check_mode

    - name: Delete the archive on this machine
      ansible.builtin.file:
        path: "{{ __azure_read.path }}"
        state: absent
      delegate_to: localhost
      vars:
        ansible_become: false
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
      changed_when: false
      when: not ansible_check_mode
