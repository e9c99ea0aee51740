---
# SPDX-License-Identifier: Apache-2.0
# Shared by status.yml, check.yml and report.yml. __include selects the optional queries, and __report has the options of _report.
- name: Gather the cluster status
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    holdfast.persistence._status:
      include: "{{ __include }}"
    holdfast.persistence._report: "{{ __report }}"
  tasks:
    - name: Query the hosts and services
      holdfast.persistence._status:
      register: __status

    - name: Retry the failed status queries
      holdfast.persistence._status:
        retry: true
      register: __status_again

    - name: Report the cluster status
      holdfast.persistence._report:
      run_once: true
