---
# SPDX-License-Identifier: Apache-2.0
# A Django application with Celery workers: PostgreSQL, and one Valkey primary with two replicas on port 6379 of the virtual IP.
all:
  vars:
    ansible_user: root
    cluster_name: shop
    cluster_vip: 192.0.2.10
    valkey_mode: replication
    applications:
      - {name: shop, language: python, databases: [shop], valkey: true}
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
