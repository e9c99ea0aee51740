---
# SPDX-License-Identifier: Apache-2.0
# Writes a single-page report with the cluster topology, findings and remedies to the controller: `-e report_file=report.html`. The hosts are not modified.
# Unlike check.yml, this playbook does not fail on findings.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: report

- name: Validate the report path
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Check that the report directory exists
      ansible.builtin.assert:
        that: (__options.report_file | expanduser | dirname or '.') is ansible.builtin.directory
        fail_msg: >-
          No report was generated. The parent directory of {{ __options.report_file }} does not exist on the controller. Create it, or set report_file to a
          different path.
        quiet: true
      run_once: true

- name: Generate the report
  ansible.builtin.import_playbook: _common/status.yml
  vars:
    __include: {details: true, checks: true, trends: true, queries: "{{ __options.report_queries }}"}
    __report:
      view: report
      file: "{{ __options.report_file }}"
