---
# SPDX-License-Identifier: Apache-2.0
# Rules are reloaded in one transaction, so no packet meets a half-loaded set. The unit's stop deletes only our table.
- name: firewall | See whether rules are to be loaded or deleted
  holdfast.persistence.unit:
    name: holdfast-firewall.service
    enabled: "{{ __host_has_rules }}"
    state: "{{ 'started' if __host_has_rules else 'stopped' }}"
    restart_on: ["{{ __host_firewall_unit }}"]
    reload_on: ["{{ __host_firewall_rules }}"]
  check_mode: true
  register: __host_rules
  changed_when: ansible_check_mode and __host_rules.actions | length > 0

# The unit stays active whoever changes them in the kernel.
- name: firewall | See whether the rules in force are those of the file
  ansible.builtin.command:
    argv: ["{{ __host_firewall_stands }}"]
    removes: "{{ __host_firewall_stands }}"
  register: __host_standing
  check_mode: false
  changed_when: ansible_check_mode and __host_standing.rc == 1
  failed_when: __host_standing.rc not in [0, 1]
  when: __host_has_rules and __host_rules.actions | length == 0

# The timer would bring rules back that nobody asks for any more.
- name: firewall | Stop the timer of an interrupted run
  holdfast.persistence.teardown:
    units: [holdfast-firewall-back.timer]
    paths: ["{{ __host_firewall_kept }}"]
  when: not __host_has_rules and __host_rules.actions | length > 0

- name: firewall | Load or delete the rules
  ansible.builtin.include_tasks: firewall_load.yml
  when: (__host_rules.actions | length > 0 or __host_standing.rc | default(0) == 1) and not ansible_check_mode

# Left behind they would tell a later run that the ports were closed.
- name: firewall | Delete rules that nobody asks for any more
  ansible.builtin.file:
    path: "{{ __host_firewall_rules }}"
    state: absent
  when: not __host_has_rules
