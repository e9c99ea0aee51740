---
# SPDX-License-Identifier: Apache-2.0
# What makes these hosts a lab; a real inventory has nothing of this. ../../environment gives what depends on the environment.
# Only end-to-end tests use node4 and old1.
lab_last_octet: {node1: 11, node2: 12, node3: 13, backup1: 14, node4: 15, old1: 16}

lab_container: "{{ lab_name }}-{{ inventory_hostname }}"
# This machine, which is none of the hosts, has the first address.
cluster_address: "{{ lab_network }}.{{ lab_last_octet[inventory_hostname] | default(1) }}"
cluster_secrets_dir: "{{ lab_dir }}/secrets"

# Of hosts that are reached by SSH: what they call themselves, their time zone and the umask of root are not what a container comes with.
lab_login_dir: "{{ lab_dir }}/login"
lab_own_name: "DB-{{ inventory_hostname | capitalize }}.Lab.Example"
lab_time_zone: Pacific/Chatham
lab_umask: "077"
lab_sudo_password: "{{ lookup('ansible.builtin.password', lab_login_dir ~ '/password', length=16, chars=['ascii_letters', 'digits']) }}"

# Tests knock at internal ports from this machine.
host_firewall_open:
  - {port: 2379, networks: &machine ["{{ lab_network }}.1/32"]}
  - {port: 2380, networks: *machine}
  - {port: 8008, networks: *machine}
  - {port: 8432, networks: *machine}
  - {port: 17001, networks: *machine}
  - {port: 17002, networks: *machine}
