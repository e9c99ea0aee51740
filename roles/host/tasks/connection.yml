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
  vars:
    __host_source: "{{ __host_connection.stdout.split() | first }}"
    __host_port: "{{ __host_connection.stdout.split() | last }}"
    __host_admitted: >-
      {{ ['127.0.0.0/8', '::1'] + (cluster_plan.host.firewall_management if __host_port | int in cluster_plan.host.management_ports else [])
         + cluster_plan.host.firewall_open | selectattr('port', 'in', [__host_port | int, __host_port | string]) | map(attribute='networks') | flatten }}
  ansible.builtin.assert:
    that: __host_source | holdfast.persistence._in_networks(__host_admitted)
    fail_msg: >-
      {{ inventory_hostname }}: this run comes from {{ __host_source }} to port {{ __host_port }}, and host_firewall would admit only
      {{ cluster_plan.host.firewall_management | join(', ') | default('nobody', true) }} to the ports {{ cluster_plan.host.management_ports | join(', ') }};
      add the address to host_firewall_management (address/prefix), or the port to host_firewall_management_ports. The rules were not changed.
    quiet: true
  when: __host_connection.stdout | length > 0
