---
# SPDX-License-Identifier: Apache-2.0
# Highly available PostgreSQL for a ledger application, without a cache or virtual IP.
# Three hosts run both etcd and PostgreSQL. Applications can connect to PgBouncer on any of them.
all:
  vars:
    ansible_user: root
    cluster_name: ledger
    patroni_databases:
      - name: ledger
        owner: ledger
    patroni_users:
      - name: ledger
    # The repository is on an NFS export mounted on all three hosts, so no backup host is needed.
    pgbackrest_repositories:
      - name: nfs
        type: disk
        shared: true
        path: /srv/backup/ledger
        retention_full: 4
  children:
    etcd:
      hosts: &hosts
        db1: {ansible_host: 192.0.2.11}
        db2: {ansible_host: 192.0.2.12}
        db3: {ansible_host: 192.0.2.13}
    postgresql: {hosts: *hosts}
    balancer: {hosts: *hosts}
