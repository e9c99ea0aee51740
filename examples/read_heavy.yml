---
# SPDX-License-Identifier: Apache-2.0
# A catalog with a 100:1 read-to-write ratio: five database hosts behind two balancers.
# One replica serves reports and is never promoted. The others are candidates for synchronous replication.
all:
  vars:
    ansible_user: root
    cluster_name: catalogue
    cluster_vip: 192.0.2.10
    patroni_databases:
      - name: catalogue
        owner: catalogue
        users: [reports]
    patroni_users:
      - name: catalogue
      - name: reports
    patroni_application_networks: [192.0.2.0/24]
  children:
    etcd:
      hosts:
        etcd1: {ansible_host: 192.0.2.21, zone: a}
        etcd2: {ansible_host: 192.0.2.22, zone: b}
        etcd3: {ansible_host: 192.0.2.23, zone: c}
    postgresql:
      hosts:
        db1: {ansible_host: 192.0.2.31, zone: a}
        db2: {ansible_host: 192.0.2.32, zone: b}
        db3: {ansible_host: 192.0.2.33, zone: c}
        db4: {ansible_host: 192.0.2.34, zone: a}
        # Long-running reports can delay WAL replay, so this replica is excluded from failover and synchronous replication.
        db5: {ansible_host: 192.0.2.35, zone: b, patroni_tags: {nofailover: true, nosync: true}}
    balancer:
      hosts:
        lb1: {ansible_host: 192.0.2.41, zone: a}
        lb2: {ansible_host: 192.0.2.42, zone: b}
    backup:
      hosts:
        vault1: {ansible_host: 192.0.2.51, zone: c}
