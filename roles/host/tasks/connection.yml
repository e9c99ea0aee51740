---
# SPDX-License-Identifier: Apache-2.0
# Refused and not admitted: rules that name the address of a run would change with each controller.
- name: connection | Read where the SSH connection of this run comes from
  ansible.builtin.command:
    argv: [printenv, SSH_CONNECTION]
  # sudo drops the variable. The keyword would lose against an inventory's ansible_become.
  vars:
    ansible_become: false
  register: __host_connection
  check_mode: false
  changed_when: false
  # 1: the connection is not one of SSH.
  failed_when: __host_connection.rc not in [0, 1]

- name: connection | Refuse rules that would shut this connection out
  ansible.builtin.assert:
    that: __host_connection.stdout | holdfast.persistence._lockout(cluster_plan.host) == ''
    fail_msg: "{{ inventory_hostname }}: {{ __host_connection.stdout | holdfast.persistence._lockout(cluster_plan.host) }} The rules were not changed."
    quiet: true
