---
# SPDX-License-Identifier: Apache-2.0
# A line PATH:COUNT for each file that is there; the count is above 0 for rules that close the internal ports without host_firewall.
- name: marks | Look for what this role wrote before
  ansible.builtin.command:
    argv: "{{ ['grep', '--no-messages', '--count', '--extended-regexp', __host_closing] + __host_marks }}"
  register: __host_found
  # grep only reads, and check mode needs its answer too.
  check_mode: false
  changed_when: false
  # 1: no line matches. 2: a file is missing.
  failed_when: __host_found.rc not in [0, 1, 2]
  when: host_internal_ports == 'auto'
