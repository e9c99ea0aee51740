---
# SPDX-License-Identifier: Apache-2.0
# A connection that stands passes any rules, so only a new one proves that the operator still comes in.
- name: firewall_load | Set a timer that restores the rules in force
  ansible.builtin.command:
    argv: ["{{ __host_firewall_back }}", begin]
  changed_when: true
  when: __host_has_rules

- name: firewall_load | Load or delete the rules
  holdfast.persistence.unit:
    name: holdfast-firewall.service
    enabled: "{{ __host_has_rules }}"
    state: "{{ 'started' if __host_has_rules else 'stopped' }}"
    restart_on: ["{{ __host_firewall_unit }}"]
    reload_on: ["{{ __host_firewall_rules }}"]

- name: firewall_load | Load the rules again that somebody has changed in the kernel
  ansible.builtin.systemd_service:
    name: holdfast-firewall.service
    state: reloaded
  when: __host_standing.rc | default(0) == 1

- name: firewall_load | Close Ansible's connection
  ansible.builtin.meta: reset_connection

- name: firewall_load | Open another connection, and stop the timer
  ansible.builtin.command:
    argv: ["{{ __host_firewall_back }}", confirm]
  changed_when: true
  when: __host_has_rules
