---
# SPDX-License-Identifier: Apache-2.0
# No backup host: WAL and physical backups are encrypted and sent directly to an object store.
all:
  vars:
    ansible_user: root
    cluster_name: tickets
    patroni_databases:
      - name: tickets
        owner: tickets
    patroni_users:
      - name: tickets
    pgbackrest_repositories:
      - name: bucket
        type: s3
        bucket: example-tickets
        endpoint: s3.eu-central-1.amazonaws.com
        region: eu-central-1
        # Define these variables in a file encrypted with ansible-vault.
        key: "{{ vault_bucket_key | default('set by the vault') }}"
        key_secret: "{{ vault_bucket_key_secret | default('set by the vault') }}"
        # The bucket uses versioning and object lock, so cluster hosts cannot destroy existing backups.
        locked: true
        retention_full: 30
        retention_full_type: time
  children:
    etcd:
      hosts: &hosts
        db1: {ansible_host: 192.0.2.11}
        db2: {ansible_host: 192.0.2.12}
        db3: {ansible_host: 192.0.2.13}
    postgresql: {hosts: *hosts}
    balancer: {hosts: *hosts}
