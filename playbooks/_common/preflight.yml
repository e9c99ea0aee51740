---
# SPDX-License-Identifier: Apache-2.0
# Reads everything and changes nothing. It runs on all hosts, so that a misspelled group cannot hide any.
- name: Refuse what cannot work, before anything changes
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  roles:
    - role: holdfast.persistence.preflight
