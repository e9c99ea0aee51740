---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Remove a host from the cluster
    description:
      - Drains the host, removes it from the cluster and deletes its local data. Remove the host from the inventory afterward.
      - To remove a single component, select it with --tags (etcd, patroni, balancer or valkey).
    options:
      remove_node_host:
        description: Inventory name of the host to remove.
        type: str
        default: ""
      remove_node_dead:
        description: Whether the host has failed permanently.
        type: bool
        default: false
includes: [switchover]
tags: [backup, balancer, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
target:
  option: remove_node_host
  dead_option: remove_node_dead
  tags:
    all: [host]
    etcd: [etcd]
    postgresql: [patroni, pgbackrest]
    balancer: [balancer, haproxy, pgbouncer]
    valkey: [valkey]
    backup: [pgbackrest]
hosts: {uses: [all], requires: [all], limit: any}
validation: {written_prefixes: [""], identity_checks: [same_peers, unused, deployed_vip]}
advice: Delete the host from the inventory, then run check.yml.
