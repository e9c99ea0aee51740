---
# SPDX-License-Identifier: Apache-2.0
# What _status/collect.yml was told, for a person or a program. __screen: how; a check also judges, and fails where a rule does not hold;
# a report judges and writes a file.
- name: Show or judge the cluster
  hosts: "all{{ ['standalone', 'application'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Show or judge the cluster
      holdfast.persistence._report:
        view: "{{ __screen.view }}"
        format: "{{ __screen.format }}"
        file: "{{ __screen.file | default(omit) }}"
        fail_on: "{{ __screen.fail_on | default(omit) }}"
        certificate_days_warning: "{{ __screen.certificate_days_warning | default(omit) }}"
        certificate_days_critical: "{{ __screen.certificate_days_critical | default(omit) }}"
        cluster: "{{ cluster_plan.name }}"
        authority: "{{ cluster_plan.tls.folder }}/ca.crt"
        timing: "{{ cluster_plan.patroni.timing }}"
        vip: "{{ cluster_plan.vip }}"
        addresses: "{{ cluster_plan.addresses }}"
        zones: "{{ cluster_plan.checks.zones }}"
        declared: "{{ cluster_plan.checks.timing }}"
        engines: "{{ cluster_plan.checks.engines }}"
        answers: "{{ __status_hosts | map(attribute='__status', default={}) }}"
        again: "{{ __status_hosts | map(attribute='__status_again', default={}) }}"
      vars:
        __status_hosts: "{{ groups['all'] | map('extract', hostvars) }}"
      run_once: true
