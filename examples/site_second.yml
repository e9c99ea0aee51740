---
# SPDX-License-Identifier: Apache-2.0
# The standby site. It replicates from the first site and serves reads until it is promoted with promote_cluster.yml.
all:
  vars:
    ansible_user: root
    cluster_name: orders-south
    # Import the first site's PostgreSQL passwords and CAs first. See docs/standby_cluster.md.
    cluster_secrets_dir: ~/.holdfast/orders-south
    patroni_replication_networks: [192.0.2.0/24]
    # Replicate from whichever of these hosts accepts writes. Users and databases are replicated too.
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
