---
# SPDX-License-Identifier: Apache-2.0
# Every host exports its own metrics, and the monitoring hosts scrape them.
- name: Deploy monitoring
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the monitoring role
      ansible.builtin.import_role:
        name: holdfast.persistence.monitoring
        rolespec_validate: false
      tags: [monitoring]
