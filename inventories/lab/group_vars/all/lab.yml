---
# SPDX-License-Identifier: Apache-2.0
# Lab-only settings that a production inventory does not need. Environment-dependent values come from ../../environment.
# Only end-to-end tests use node4 and old1.
lab_last_octet: {node1: 11, node2: 12, node3: 13, backup1: 14, node4: 15, old1: 16}

lab_container: "{{ lab_name }}-{{ inventory_hostname }}"
# The controller is not a lab host and uses the first address in the subnet.
cluster_address: "{{ lab_network }}.{{ lab_last_octet[inventory_hostname] | default(1) }}"
cluster_secrets_dir: "{{ lab_dir }}/secrets"

# Hosts accessed over SSH use a nondefault host name, time zone and root umask.
lab_login_dir: "{{ lab_dir }}/login"
lab_own_name: "DB-{{ inventory_hostname | capitalize }}.Lab.Example"
lab_time_zone: Pacific/Chatham
lab_umask: "077"
lab_sudo_password: "{{ lookup('ansible.builtin.password', lab_login_dir ~ '/password', length=16, chars=['ascii_letters', 'digits']) }}"

# Tests connect to internal ports from the controller.
host_firewall_open:
  - {port: 2379, networks: &machine ["{{ lab_network }}.1/32"]}
  - {port: 2380, networks: *machine}
  - {port: 8008, networks: *machine}
  - {port: 8432, networks: *machine}
  - {port: 17001, networks: *machine}
  - {port: 17002, networks: *machine}
