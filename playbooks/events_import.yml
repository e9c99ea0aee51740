---
# SPDX-License-Identifier: Apache-2.0
# Imports an archive of events into a store whose tables the application has made.
# `-e events_import_archive=NAME -e events_import_database=DB -e events_import_schema=S`; `-e events_import_mode=` preserve or append,
# `-e events_import_on_conflict=` refuse or skip, `-e events_import_rebuild_keys=true` (an empty store, faster),
# `-e events_import_documents=false`, `-e '{"events_import_accept_locks": [1]}'`. With --check it only says what would happen.
# `-e events_import_identity=FILE` opens an encrypted archive.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: events_import

- name: Refuse before PostgreSQL is opened
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Refuse without the archive
      ansible.builtin.assert:
        that: __options.events_import_archive | length > 0
        fail_msg: "events_import_archive is missing: name the archive. Nothing was written."
        quiet: true

    - name: Refuse without the database of the event store
      ansible.builtin.assert:
        that: __options.events_import_database | length > 0
        fail_msg: "events_import_database is missing: name the database of the event store. Nothing was written."
        quiet: true

    - name: Prepare for an encrypted archive
      ansible.builtin.include_tasks: _common/tasks/prepare_encryption.yml
      vars:
        __encryption_identity: events_import_identity
      when: __options.events_import_identity | length > 0

- name: Open PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: present

- name: Import events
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
          kind: marten
          archive: "{{ __options.events_import_archive }}"
          database: "{{ __options.events_import_database }}"
          schema: "{{ __options.events_import_schema }}"
          mode: "{{ __options.events_import_mode }}"
          identity: "{{ lookup('ansible.builtin.unvault', __options.events_import_identity | expanduser | realpath)
            if __options.events_import_identity else '' }}"
          on_conflict: "{{ __options.events_import_on_conflict }}"
          rebuild_keys: "{{ __options.events_import_rebuild_keys }}"
          documents: "{{ __options.events_import_documents }}"
          accept_locks: "{{ __options.events_import_accept_locks }}"

- name: Close PostgreSQL to the backup host
  ansible.builtin.import_playbook: _common/restorer.yml
  vars:
    __restorer: absent

- name: Fail if the backup program failed
  ansible.builtin.import_playbook: _common/backup_result.yml
