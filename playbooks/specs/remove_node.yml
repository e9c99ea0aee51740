---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Take one host out of the cluster
    description:
      - Moves data off the host, takes it out of the cluster and deletes the data there. Afterwards take it out of the inventory.
      - With --tags etcd, patroni, balancer or valkey for one tier only.
    options:
      remove_node_host:
        description: Name of the host.
        type: str
        default: ""
      remove_node_dead:
        description: Whether the host is lost.
        type: bool
        default: false
# Playbooks that this one runs, whose variables it takes as well.
includes: [switchover]
# What --tags may name.
tags: [backup, balancer, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
# The option that names the host, and the tags that apply to it in each group.
target:
  option: remove_node_host
  tags:
    all: [host]
    etcd: [etcd]
    postgresql: [patroni, pgbackrest]
    balancer: [balancer, haproxy, pgbouncer]
    valkey: [valkey]
    backup: [pgbackrest]
hosts: {uses: [all], requires: [all], limit: any}
