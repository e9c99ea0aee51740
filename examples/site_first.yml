---
# SPDX-License-Identifier: Apache-2.0
# The primary site of a pair that can switch roles. See site_second.yml for the standby site and docs/standby_cluster.md for the procedure.
all:
  vars:
    ansible_user: root
    cluster_name: orders-north
    # Directory on the controller for the PostgreSQL passwords and the CA, which both sites share.
    cluster_secrets_dir: ~/.holdfast/orders
    patroni_replication_networks: [198.51.100.0/24]
    patroni_databases:
      - name: orderdb
        owner: orders
    patroni_users:
      - name: orders
    # Applies when this site is rebuilt as a standby after a failover. Setting it does not demote a running primary cluster.
    patroni_standby_cluster: {}
  children:
    etcd:
      hosts: &hosts
        north1: {ansible_host: 192.0.2.11}
        north2: {ansible_host: 192.0.2.12}
        north3: {ansible_host: 192.0.2.13}
    postgresql: {hosts: *hosts}
    balancer: {hosts: *hosts}
    backup:
      hosts:
        north-vault: {ansible_host: 192.0.2.14}
