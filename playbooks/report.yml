---
# SPDX-License-Identifier: Apache-2.0
# The whole cluster on one page, a file on the controller: who leads, where everything is, what is wrong and what to do about it.
# `-e report_file=report.html`. It changes nothing on the hosts, and fails for nothing that it finds: that is check.yml's work.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: report
    __trends: true

- name: Know where the page goes
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Refuse a folder that is not there
      ansible.builtin.assert:
        that: (__report_folder or '.') is ansible.builtin.directory
        fail_msg: >-
          Nothing was read. report_file is {{ __options.report_file }}, but this controller has no folder {{ __report_folder }}. Create the
          folder, or name another one.
        quiet: true
      vars:
        __report_folder: "{{ __options.report_file | expanduser | dirname }}"
      run_once: true

- name: Ask hosts and engines
  ansible.builtin.import_playbook: _status/collect.yml
  vars:
    __rules: true

- name: Write the page
  ansible.builtin.import_playbook: _status/report.yml
  vars:
    __screen:
      view: report
      format: text
      file: "{{ __options.report_file }}"
