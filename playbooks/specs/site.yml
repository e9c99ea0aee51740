---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Deploy or reconfigure the cluster
    description:
      - Deploys and verifies each cluster component in turn, starting from bare hosts. The playbook is idempotent.
      - The inventory defines the desired state.
    options:
      confirm_retire:
        description: >-
          Set to the cluster name to revoke the logins, passwords and certificates of applications that are no longer in the inventory. Otherwise, they are
          only listed.
        type: str
        default: ""
      confirm_revoke:
        description: >-
          Set to the cluster name to revoke undeclared privileges on existing users and databases. Required once per user or database. Until then, pending
          revocations are only listed.
        type: str
        default: ""
      confirm_new_cluster:
        description: >-
          Set to the cluster name to initialize a new cluster even though a repository contains backups of an earlier one. Those backups are kept.
        type: str
        default: ""
      site_all_tiers:
        description: Deprecated and ignored. Every run converges all roles.
        type: bool
        default: false
      site_all_tiers_after:
        description: Deprecated and ignored. Previously set the number of days after which a run converged all roles.
        type: int
        default: 7
# Valid values for --tags.
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
hosts: {uses: [all], requires: [etcd quorum], limit: running}
