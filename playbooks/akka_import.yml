---
# SPDX-License-Identifier: Apache-2.0
# Imports a journal archive into tables created by the application; see specs/akka_import.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: akka_import

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Prepare to decrypt the archive
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Set up archive encryption
      ansible.builtin.include_tasks: _common/tasks/prepare_encryption.yml
      vars:
        __encryption_identity: akka_import_identity
      when: __options.akka_import_identity | length > 0

- name: Import an Akka.NET journal
  ansible.builtin.import_playbook: _common/run_as_restorer.yml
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
