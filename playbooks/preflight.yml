---
# SPDX-License-Identifier: Apache-2.0
# Reads everything, changes nothing. All hosts, so that a misspelt group can't hide its hosts.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: preflight

- name: Refuse what cannot work, before anything changes
  hosts: "all{{ ['standalone', 'application'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  roles:
    - role: holdfast.persistence.preflight
