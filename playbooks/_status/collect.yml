---
# SPDX-License-Identifier: Apache-2.0
# What status.yml, check.yml and report.yml start with: ask every host about itself, and one of each group about its engine as a whole. It
# changes nothing. __rules: whether all is asked that the rules of check.yml need.
- name: Ask hosts and engines
  hosts: "all{{ ['standalone', 'application'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __status_errors: "{{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='__status.errors', default=['it failed']) }}"
    __status_silent: "{{ dict(ansible_play_hosts_all | zip(__status_errors)) | dict2items | selectattr('value') | map(attribute='key') }}"
  tasks:
    - name: Ask every host, and the first of each group about the engine
      holdfast.persistence._status:
        rules: "{{ __rules | default(false) }}"
      register: __status

    - name: Ask others about an engine whose first host is silent
      holdfast.persistence._status:
        rules: "{{ __rules | default(false) }}"
        silent: "{{ __status_silent }}"
      register: __status_again
      when: __status_silent | length > 0 and inventory_hostname not in __status_silent
