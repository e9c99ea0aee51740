---
# SPDX-License-Identifier: Apache-2.0
# Dedicated hosts across three zones: 3 for etcd, 3 for PostgreSQL, 2 balancers, 6 for Valkey and 1 for backups.
#
# Replace the example addresses (RFC 5737) with your own. Ansible connects to `ansible_host`.
# `cluster_address` is used for cluster traffic, and is required only if it differs from `ansible_host`.
# `zone` is the failure domain, such as a rack, data center or region. Replicas are placed in a different zone from their primary.
all:
  children:
    etcd:
      hosts:
        etcd1: {ansible_host: 203.0.113.21, cluster_address: 192.0.2.21, zone: room-1}
        etcd2: {ansible_host: 203.0.113.22, cluster_address: 192.0.2.22, zone: room-2}
        etcd3: {ansible_host: 203.0.113.23, cluster_address: 192.0.2.23, zone: room-3}
    postgresql:
      hosts:
        db1: {ansible_host: 203.0.113.31, cluster_address: 192.0.2.31, zone: room-1}
        db2: {ansible_host: 203.0.113.32, cluster_address: 192.0.2.32, zone: room-2}
        db3: {ansible_host: 203.0.113.33, cluster_address: 192.0.2.33, zone: room-3}
    balancer:
      hosts:
        lb1: {ansible_host: 203.0.113.41, cluster_address: 192.0.2.41, zone: room-1}
        lb2: {ansible_host: 203.0.113.42, cluster_address: 192.0.2.42, zone: room-2}
    valkey:
      hosts:
        cache1: {ansible_host: 203.0.113.51, cluster_address: 192.0.2.51, zone: room-1}
        cache2: {ansible_host: 203.0.113.52, cluster_address: 192.0.2.52, zone: room-2}
        cache3: {ansible_host: 203.0.113.53, cluster_address: 192.0.2.53, zone: room-3}
        cache4: {ansible_host: 203.0.113.54, cluster_address: 192.0.2.54, zone: room-1}
        cache5: {ansible_host: 203.0.113.55, cluster_address: 192.0.2.55, zone: room-2}
        cache6: {ansible_host: 203.0.113.56, cluster_address: 192.0.2.56, zone: room-3}
    backup:
      hosts:
        backup1: {ansible_host: 203.0.113.61, cluster_address: 192.0.2.61, zone: room-4}
