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
# Imported playbooks, whose variables are also accepted.
includes: [site]
# Valid values for --tags.
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
# The option that selects the target host, and the tags that apply to each of its groups.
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
