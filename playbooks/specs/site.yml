---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Deploy or reconfigure the cluster
    description:
      - Deploys and verifies each cluster component in turn, starting from freshly installed hosts. The playbook is idempotent.
      - To change the configuration, edit the inventory and rerun the playbook.
    options:
      confirm_retire:
        description: >-
          To revoke the logins, passwords and certificates of applications that are no longer in the inventory, set this to the cluster name.
          Otherwise, these credentials are listed but not revoked.
        type: str
        default: ""
      confirm_revoke:
        description: >-
          To revoke undeclared privileges from existing users and databases, set this to the cluster name. Otherwise, the privileges are only listed.
          You only need to confirm once for each user or database.
        type: str
        default: ""
      confirm_new_cluster:
        description: >-
          To initialize a new cluster when a repository contains backups of a previous cluster, set this to the cluster name. Existing backups are kept.
        type: str
        default: ""
tags: [backup, etcd, haproxy, host, monitoring, patroni, pgbackrest, pgbouncer, tls, valkey]
hosts: {uses: [all], requires: [etcd quorum], limit: running}
validation: {resolves_later: true}
advice: Run endpoints.yml for the connection settings, and check.yml to verify the cluster's health.
