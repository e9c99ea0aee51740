---
# SPDX-License-Identifier: Apache-2.0
# The body of status.yml, check.yml and report.yml, which __playbook names. __report holds the options of the output.
- name: Query hosts and engines
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    holdfast.persistence._status:
      rules: "{{ __playbook != 'status' }}"
    holdfast.persistence._report: "{{ __report }}"
  tasks:
    - name: Query every host, and each engine through one member
      holdfast.persistence._status:
      register: __status

    - name: Query an engine through another host if the first is unreachable
      holdfast.persistence._status:
        retry: true
      register: __status_again

    - name: Report the state of the cluster
      holdfast.persistence._report:
        view: "{{ __playbook }}"
      run_once: true
