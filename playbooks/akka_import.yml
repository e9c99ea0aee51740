---
# SPDX-License-Identifier: Apache-2.0
# Imports an archive of a journal into tables that the application has made. Its actors are stopped meanwhile.
# `-e akka_import_archive=NAME -e akka_import_database=DB -e akka_import_mapping=` default or postgresql; `-e akka_import_schema=`,
# `-e akka_import_snapshot_schema=`, `-e akka_import_ordering=` dense or keep, `-e akka_import_on_conflict=` refuse or skip.
# With --check it only says what would happen.
# `-e akka_import_identity=FILE` opens an encrypted archive.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: akka_import

- name: Refuse before PostgreSQL is opened
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Refuse without the archive
      ansible.builtin.assert:
        that: __options.akka_import_archive | length > 0
        fail_msg: "akka_import_archive is missing: name the archive. Nothing was written."
        quiet: true

    - name: Refuse without the database of the journal
      ansible.builtin.assert:
        that: __options.akka_import_database | length > 0
        fail_msg: "akka_import_database is missing: name the database of the journal. Nothing was written."
        quiet: true

    - name: Prepare for an encrypted archive
      ansible.builtin.include_tasks: _common/tasks/prepare_encryption.yml
      vars:
        __encryption_identity: akka_import_identity
      when: __options.akka_import_identity | length > 0

- name: Open PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: present

- name: Import a journal of Akka.NET
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Import the archive
      ansible.builtin.import_tasks: _common/tasks/run_backup_program.yml
      vars:
        __program_command: events-import
        __program_request:
          kind: akka
          archive: "{{ __options.akka_import_archive }}"
          database: "{{ __options.akka_import_database }}"
          mapping: "{{ __options.akka_import_mapping }}"
          schema: "{{ __options.akka_import_schema }}"
          snapshot_schema: "{{ __options.akka_import_snapshot_schema }}"
          ordering: "{{ __options.akka_import_ordering }}"
          identity: "{{ lookup('ansible.builtin.unvault', __options.akka_import_identity | expanduser | realpath)
            if __options.akka_import_identity else '' }}"
          on_conflict: "{{ __options.akka_import_on_conflict }}"

- name: Close PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: absent

- name: Fail if the backup program failed
  ansible.builtin.import_playbook: _common/backup_result.yml
