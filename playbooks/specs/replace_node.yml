---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Rebuild a lost host
    description:
      - On a fresh machine of the same name and address, from the others' data.
    options:
      replace_node_host:
        description: Name of the host.
        type: str
        default: ""
# Playbooks that this one runs, whose variables it takes as well.
includes: [site]
# What --tags may name.
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
# The option that names the host, and the tags that apply to it in each group.
target:
  option: replace_node_host
  tags:
    all: [host, tls]
    etcd: [etcd]
    postgresql: [backup, patroni, pgbackrest]
    balancer: [haproxy, pgbouncer]
    valkey: [valkey]
    backup: [backup, pgbackrest]
hosts: {uses: [all], requires: [all], limit: any}
