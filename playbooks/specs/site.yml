---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Install the cluster, or change its settings
    description:
      - Takes bare hosts to a checked cluster, tier by tier. A second run changes nothing.
      - What it declares is in the inventory.
    options:
      confirm_retire:
        description: >-
          The cluster's name, to take logins, passwords and certificates away from applications that are no longer in the inventory. Without
          it they are only named.
        type: str
        default: ""
      confirm_revoke:
        description: >-
          The cluster's name, to revoke what existing users and databases have beyond their declaration. It is needed once for each of them;
          until then the revocations are only listed.
        type: str
        default: ""
      confirm_new_cluster:
        description: The cluster's name, to start a new cluster although a repository holds backups of an earlier one. Those backups are kept.
        type: str
        default: ""
      site_all_tiers:
        description: Deprecated and ignored. Every run converges all roles.
        type: bool
        default: false
      site_all_tiers_after:
        description: Deprecated and ignored. It was the number of days after which a run converged all roles.
        type: int
        default: 7
# What --tags may name.
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
hosts: {uses: [all], requires: [etcd quorum], limit: running}
