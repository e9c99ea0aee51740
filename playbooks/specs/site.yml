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
          Set to the cluster name to revoke the logins, passwords and certificates of applications that are no longer in the inventory.
          Otherwise, these credentials are listed but not revoked.
        type: str
        default: ""
      confirm_revoke:
        description: >-
          Set to the cluster name to revoke undeclared privileges on existing users and databases. Confirmation is required once per user or database.
          Without it, the privileges are listed but not revoked.
        type: str
        default: ""
      confirm_new_cluster:
        description: >-
          Set to the cluster name to initialize a new cluster even though a repository contains backups of an earlier one. Those backups are kept.
        type: str
        default: ""
      site_all_tiers:
        description: Deprecated and ignored. All roles are applied on every run.
        type: bool
        default: false
      site_all_tiers_after:
        description: Deprecated and ignored. This option used to set the number of days between full runs.
        type: int
        default: 7
# Valid values for --tags.
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
hosts: {uses: [all], requires: [etcd quorum], limit: running}
