---
# SPDX-License-Identifier: Apache-2.0
# The whole cluster on one page, a file on the controller: who leads, where everything is, what is wrong and what to do about it.
# `-e report_file=report.html`. It changes nothing on the hosts, and fails for nothing that it finds: that is check.yml's work.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: report

- name: Know where the page goes
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Check that the directory exists
      ansible.builtin.assert:
        that: (__options.report_file | expanduser | dirname or '.') is ansible.builtin.directory
        fail_msg: >-
          Nothing was read. report_file is {{ __options.report_file }}, but its directory does not exist on the controller. Create the
          directory, or choose another file.
        quiet: true
      run_once: true

- name: Write the page
  ansible.builtin.import_playbook: _common/status.yml
  vars:
    __playbook: report
    __report:
      file: "{{ __options.report_file }}"
