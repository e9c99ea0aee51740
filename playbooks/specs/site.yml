---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Install the cluster, or change its settings
    description:
      - Takes bare hosts to a checked cluster, tier by tier. A second run changes nothing.
      - What it declares is in the inventory.
      - Once a run has found everything in order, the next ones go through the tiers only if something differs from that.
    options:
      confirm_retire:
        description: >-
          The cluster's name, to take logins, passwords and certificates away from applications that are no longer in the inventory. Without
          it they are only named.
        type: str
        default: ""
      confirm_new_cluster:
        description: The cluster's name, to start a new cluster although a repository holds backups of an earlier one. Those backups are kept.
        type: str
        default: ""
      site_all_tiers:
        description: Whether all tiers are gone through even if nothing differs.
        type: bool
        default: false
      site_all_tiers_after:
        description: After how many days all tiers are gone through in any case.
        type: int
        default: 7
# Playbooks that this one runs, whose variables it takes as well.
includes: [preflight]
# What --tags may name.
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
