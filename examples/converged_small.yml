---
# SPDX-License-Identifier: Apache-2.0
# The smallest deployment that tolerates a host failure: three hosts run all services, and a fourth stores the backups.
# PostgreSQL and Valkey share 8 GiB of memory per host, so each has an explicit limit.
all:
  vars:
    ansible_user: root
    cluster_name: shop
    cluster_vip: 192.0.2.10
    patroni_memory: 3072
    valkey_memory_fraction: 0.2
    patroni_databases:
      - name: shop
        owner: shop
    patroni_users:
      - name: shop
    valkey_instances:
      - port: 7001
      - port: 7002
    valkey_users:
      - name: shop
  children:
    etcd:
      hosts: &hosts
        node1: {ansible_host: 192.0.2.11}
        node2: {ansible_host: 192.0.2.12}
        node3: {ansible_host: 192.0.2.13}
    postgresql: {hosts: *hosts}
    balancer: {hosts: *hosts}
    valkey: {hosts: *hosts}
    backup:
      hosts:
        vault1: {ansible_host: 192.0.2.14}
