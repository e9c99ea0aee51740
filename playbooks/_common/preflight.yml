---
# SPDX-License-Identifier: Apache-2.0
# Read-only. Targets all hosts so that a host in a misspelled group is still checked.
- name: Run preflight checks
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  roles:
    - role: holdfast.persistence.preflight
