---
# SPDX-License-Identifier: Apache-2.0
# The second of two sites: follows the first one, serves reads, and leads as soon as promote_cluster.yml says so.
all:
  vars:
    ansible_user: root
    cluster_name: orders-south
    # With the first site's passwords of PostgreSQL, and without the keys of its authorities: docs/standby_cluster.md.
    cluster_secrets_dir: ~/.holdfast/orders-south
    patroni_replication_networks: [192.0.2.0/24]
    # Whichever host of the first site takes writes is followed. Users and databases come along by replication.
    patroni_standby_cluster:
      host: 192.0.2.11,192.0.2.12,192.0.2.13
  children:
    etcd:
      hosts: &hosts
        south1: {ansible_host: 198.51.100.11}
        south2: {ansible_host: 198.51.100.12}
        south3: {ansible_host: 198.51.100.13}
    postgresql: {hosts: *hosts}
    balancer: {hosts: *hosts}
    backup:
      hosts:
        south-vault: {ansible_host: 198.51.100.14}
