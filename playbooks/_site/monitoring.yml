---
# SPDX-License-Identifier: Apache-2.0
# Every host tells of itself; the monitoring hosts, which then find everything there, watch.
- name: Metrics and alerts
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the role monitoring
      ansible.builtin.import_role:
        name: holdfast.persistence.monitoring
        rolespec_validate: false
      tags: [monitoring]
