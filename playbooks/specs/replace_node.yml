---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Replace a failed host
    description:
      - Sets up a replacement host with the same name and address, and copies the data from the surviving members.
    options:
      replace_node_host:
        description: Inventory name of the host to replace.
        type: str
        default: ""
includes: [site]
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
target:
  option: replace_node_host
  tags:
    all: [host, tls]
    etcd: [etcd]
    postgresql: [backup, patroni, pgbackrest]
    balancer: [haproxy, pgbouncer]
    valkey: [valkey]
    backup: [backup, pgbackrest]
hosts: {uses: [all], requires: [all]}
advice: Run check.yml to verify the cluster's health.
