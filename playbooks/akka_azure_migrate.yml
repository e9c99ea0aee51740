---
# SPDX-License-Identifier: Apache-2.0
# Migrates Akka.Persistence.Azure events and snapshots. The controller reads from Azure, and the backup host writes to PostgreSQL.
# The mapping, table and container must match the plugin settings; see specs/akka_azure_migrate.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: akka_azure_migrate

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Read the journal from Azure
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Query the existing journal in PostgreSQL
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

    # The archive is temporary and is deleted at the end, so it does not count as a change.
    - name: Read new events and snapshots from Azure
      holdfast.persistence._akka_azure_migrate:
        connection_string: "{{ lookup('holdfast.persistence._secret_value', __options.akka_azure_migrate_connection_string)
          or ('' if __options.akka_azure_migrate_account else lookup('ansible.builtin.env', 'AZURE_STORAGE_CONNECTION_STRING')) or omit }}"
        account: "{{ __options.akka_azure_migrate_account or omit }}"
        table: "{{ __options.akka_azure_migrate_table }}"
        container: "{{ __options.akka_azure_migrate_container }}"
        snapshots_dir: "{{ __options.akka_azure_migrate_snapshots_dir }}"
        accept_adapters: "{{ __options.akka_azure_migrate_accept_adapters }}"
        mapping: "{{ __options.akka_azure_migrate_mapping }}"
        known: "{{ __program_result.output }}"
        directory: "{{ __options.akka_azure_migrate_dir or cluster_plan.secrets_dir ~ '/azure' }}"
      delegate_to: localhost
      vars:
        ansible_become: false
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
      register: __azure_read
      changed_when: false

    - name: Show a summary of the Azure data
      ansible.builtin.debug:
        msg: "{{ __azure_read | dict2items
          | selectattr('key', 'in', ['actors', 'events', 'snapshots', 'foreign_snapshots', 'half_written', 'left_behind']) | items2dict }}"

    - name: Create the archive directory
      ansible.builtin.file:
        path: "{{ cluster_plan.backup.dir }}/azure/events/{{ __azure_read.label }}"
        state: directory
        group: holdfast-backup
        mode: "0750"
      changed_when: false
      when: not ansible_check_mode

    - name: Copy the archive to the backup host
      ansible.builtin.copy:
        src: "{{ __azure_read.path }}/"
        dest: "{{ cluster_plan.backup.dir }}/azure/events/{{ __azure_read.label }}/"
        group: holdfast-backup
        mode: "0640"
        directory_mode: "0750"
      changed_when: false
      when: not ansible_check_mode

- name: Write the journal to PostgreSQL
  ansible.builtin.import_playbook: _common/run_as_restorer.yml
  vars:
    __program_command: events-import
    __program_request:
      kind: akka
      directory: "{{ cluster_plan.backup.dir }}/azure"
      archive: "{{ __azure_read.label }}"
      database: "{{ __options.akka_azure_migrate_database }}"
      mapping: "{{ __options.akka_azure_migrate_mapping }}"
      schema: "{{ __options.akka_azure_migrate_schema }}"
      snapshot_schema: "{{ __options.akka_azure_migrate_snapshot_schema }}"
      offsets: "{{ __options.akka_azure_migrate_offsets }}"
  when: not ansible_check_mode

- name: Delete the archive
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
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

    - name: Delete the archive on the controller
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
