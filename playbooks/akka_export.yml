---
# SPDX-License-Identifier: Apache-2.0
# Exports an Akka.NET journal to an archive stored with the other backups; see specs/akka_export.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: akka_export

- name: Export an Akka.NET journal
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Set up archive encryption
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

    - name: Report the result
      ansible.builtin.debug:
        msg: "{{ __program_result.output }}"
