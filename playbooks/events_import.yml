---
# SPDX-License-Identifier: Apache-2.0
# Imports an event archive into a store whose tables were created by the application; see specs/events_import.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: events_import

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
        __encryption_identity: events_import_identity
      when: __options.events_import_identity | length > 0

- name: Import events
  ansible.builtin.import_playbook: _common/run_as_restorer.yml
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
