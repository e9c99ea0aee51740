---
# SPDX-License-Identifier: Apache-2.0
# Exports a Marten event store to an archive stored with the other backups; see specs/events_export.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: events_export

- name: Export an event store
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Set up archive encryption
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
          carry: "{{ __options.events_export_extra_tables }}"
          recipients: "{{ __options.events_export_recipients }}"
          parallel: "{{ __options.events_export_parallel }}"
          rate: "{{ __options.events_export_rate }}"
          source: "{{ __options.events_export_source }}"
      register: __program_result

    - name: Report the result
      ansible.builtin.debug:
        msg: "{{ __program_result.output }}"
