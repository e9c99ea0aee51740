---
# SPDX-License-Identifier: Apache-2.0
# Lists drops, truncations and mass changes in the WAL, each with the command that undoes it; see docs/find_changes.md.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: find_changes

- name: Search the WAL
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Check that WAL is archived
      ansible.builtin.assert:
        that: cluster_plan.archiving
        fail_msg: The cluster has no WAL archive to search. Set pgbackrest_repositories, or add a host to the backup group.
        quiet: true

    - name: Search the WAL
      holdfast.persistence._backup_command:
        arguments: [find-changes]
        request:
          since: "{{ __options.find_changes_since }}"
          # ansible-lint mistakes this key for the task keyword, which takes no braces.
          until: "{{ __options.find_changes_until }}" # noqa: jinja[spacing]
          database: "{{ __options.find_changes_database }}"
          table: "{{ __options.find_changes_table }}"
          min_rows: "{{ __options.find_changes_min_rows }}"
          limit: "{{ __options.find_changes_limit }}"
          timeout: "{{ __options.find_changes_timeout }}"
      register: __program_result
      check_mode: false

    - name: Report the transactions
      ansible.builtin.debug:
        msg: {transactions: "{{ __program_result.output.transactions }}"}

    - name: Summarize the search
      ansible.builtin.debug:
        msg: "{{ __program_result.output.report }}"
