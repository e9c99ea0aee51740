---
# SPDX-License-Identifier: Apache-2.0
# Three hosts run all services, and a fourth stores the backups. This is the smallest inventory that tolerates a host failure.
#
# Replace the example addresses (RFC 5737) with your own. Ansible connects to `ansible_host`.
# If cluster traffic uses a separate network, also set `cluster_address` to each host's address on that network.
# `zone` is the failure domain, such as a rack, data center or region. Replicas are placed in a different zone from their primary.
all:
  children:
    etcd:
      hosts: &hosts
        node1: {ansible_host: 192.0.2.11, zone: rack-a}
        node2: {ansible_host: 192.0.2.12, zone: rack-b}
        node3: {ansible_host: 192.0.2.13, zone: rack-c}
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
    valkey:
      hosts: *hosts
    backup:
      hosts:
        backup1: {ansible_host: 192.0.2.14, zone: rack-d}
