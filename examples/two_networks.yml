---
# SPDX-License-Identifier: Apache-2.0
# Hosts with two networks: one for Ansible and administrators, and one for cluster traffic.
# The firewall allows applications only from the client network, and SSH only from the management network.
all:
  vars:
    ansible_user: admin
    ansible_become: true
    cluster_name: warehouse
    cluster_vip: 198.51.100.10
    cluster_vip_interface: ens6
    host_firewall: true
    host_firewall_clients: [198.51.100.0/24]
    host_firewall_management: [203.0.113.0/24]
    patroni_databases:
      - name: stock
        owner: stock
    patroni_users:
      - name: stock
    valkey_instances:
      - port: 7001
      - port: 7002
    valkey_users:
      - name: stock
  children:
    etcd:
      hosts: &hosts
        node1: {ansible_host: 203.0.113.11, cluster_address: 198.51.100.11}
        node2: {ansible_host: 203.0.113.12, cluster_address: 198.51.100.12}
        node3: {ansible_host: 203.0.113.13, cluster_address: 198.51.100.13}
    postgresql: {hosts: *hosts}
    balancer: {hosts: *hosts}
    valkey: {hosts: *hosts}
    backup:
      hosts:
        vault1: {ansible_host: 203.0.113.14, cluster_address: 198.51.100.14}
