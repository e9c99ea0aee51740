---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - disaster_recovery - new playbook that rebuilds PostgreSQL, Valkey and the backup schedule on empty hosts from the backups.
  - recovery_kit - new playbook that writes the repository settings and passphrases to an encrypted file. ``check.yml`` reports an outdated kit.
  - backup - the drill also downloads and loads the newest Valkey backup of each off-site target.
  - clone - new playbook that builds or refreshes a cluster from another cluster's repository, with optional masking.
  - restore_postgresql - clients can write sooner, because the cluster stops faster and the playbook makes fewer round trips.
bugfixes:
  - pgbackrest - ``site.yml`` no longer fails on the replicas of a cluster that has both a backup host and an object store.
  - pgbackrest - the TLS server starts in a cluster of one host.
