---
# SPDX-License-Identifier: Apache-2.0
# Exports journal, tags, metadata and snapshots of Akka.NET into an archive beside the other backups.
# `-e akka_export_database=orderdb -e akka_export_mapping=` default or postgresql `-e akka_export_archive=NAME`; `-e akka_export_schema=` and
# `-e akka_export_snapshot_schema=` where they are not the usual ones of the mapping, `-e akka_export_parallel=2`,
# `-e akka_export_rate=` bytes a second, `-e akka_export_source=` replica or primary. With --check it only says what it would write.
# `-e '{"akka_export_recipients": [age1...]}'` encrypts the archive.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: akka_export

- name: Export a journal of Akka.NET
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Refuse without the database of the journal
      ansible.builtin.assert:
        that: __options.akka_export_database | length > 0
        fail_msg: "akka_export_database is missing: name the database of the journal. Nothing was written."
        quiet: true

    - name: Refuse without the archive
      ansible.builtin.assert:
        that: __options.akka_export_archive | length > 0
        fail_msg: "akka_export_archive is missing: name the archive. Nothing was written."
        quiet: true

    - name: Prepare for an encrypted archive
      ansible.builtin.include_tasks: _common/tasks/prepare_encryption.yml
      when: __options.akka_export_recipients | length > 0

    - name: Write the archive
      holdfast.persistence._backup_command:
        arguments: [events-export]
        request:
          kind: akka
          database: "{{ __options.akka_export_database }}"
          mapping: "{{ __options.akka_export_mapping }}"
          schema: "{{ __options.akka_export_schema }}"
          snapshot_schema: "{{ __options.akka_export_snapshot_schema }}"
          archive: "{{ __options.akka_export_archive }}"
          recipients: "{{ __options.akka_export_recipients }}"
          parallel: "{{ __options.akka_export_parallel }}"
          rate: "{{ __options.akka_export_rate }}"
          source: "{{ __options.akka_export_source }}"
      register: __program_result

    - name: Show what was written
      ansible.builtin.debug:
        msg: "{{ __program_result.output }}"
