---
# SPDX-License-Identifier: Apache-2.0
# Exports a Marten event store, or the events of a range of time, into an archive beside the other backups.
# `-e events_export_database=orderdb -e events_export_schema=events -e events_export_archive=NAME`; `-e events_export_since=TIME`,
# `-e events_export_until=TIME`, `-e '{"events_export_tenants": [a]}'`, `-e '{"events_export_types": [order_placed]}'`,
# `-e events_export_archived=` include, exclude or only, `-e events_export_format=` archive or jsonl, `-e events_export_documents=false`,
# `-e '{"events_export_carry": [mt_other]}'`, `-e events_export_parallel=2`, `-e events_export_rate=` bytes a second,
# `-e events_export_source=` replica or primary. An archive of that name is left as it is. With --check it only says what it would write.
# `-e '{"events_export_recipients": [age1...]}'` encrypts the archive.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: events_export

- name: Export an event store
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Refuse without the database of the event store
      ansible.builtin.assert:
        that: __options.events_export_database | length > 0
        fail_msg: "events_export_database is missing: name the database of the event store. Nothing was written."
        quiet: true

    - name: Refuse without the archive
      ansible.builtin.assert:
        that: __options.events_export_archive | length > 0
        fail_msg: "events_export_archive is missing: name the archive. Nothing was written."
        quiet: true

    - name: Prepare for an encrypted archive
      ansible.builtin.include_tasks: _common/tasks/prepare_encryption.yml
      when: __options.events_export_recipients | length > 0

    - name: Write the archive
      holdfast.persistence._backup_command:
        arguments: [events-export]
        request:
          kind: marten
          database: "{{ __options.events_export_database }}"
          schema: "{{ __options.events_export_schema }}"
          archive: "{{ __options.events_export_archive }}"
          since: "{{ __options.events_export_since }}"
          until: "{{ __options.events_export_until }}" # noqa: jinja[spacing]
          tenants: "{{ __options.events_export_tenants }}"
          types: "{{ __options.events_export_types }}"
          archived: "{{ __options.events_export_archived }}"
          format: "{{ __options.events_export_format }}"
          documents: "{{ __options.events_export_documents }}"
          carry: "{{ __options.events_export_carry }}"
          recipients: "{{ __options.events_export_recipients }}"
          parallel: "{{ __options.events_export_parallel }}"
          rate: "{{ __options.events_export_rate }}"
          source: "{{ __options.events_export_source }}"
      register: __program_result

    - name: Show what was written
      ansible.builtin.debug:
        msg: "{{ __program_result.output }}"
