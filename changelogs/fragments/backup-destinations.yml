---
# SPDX-License-Identifier: Apache-2.0
breaking_changes:
  - backup role - a ``backup_offsite`` prefix belongs to one cluster. Other clusters no longer upload to it or prune it.
minor_changes:
  - pgbackrest role - the new ``pgbackrest-heartbeat`` agent marks the repositories as in use by the primary.
  - check.yml - add the ``backup_passphrase`` and ``backup_destination_shared`` rules.
bugfixes:
  - disaster_recovery.yml, restore_postgresql.yml, site.yml and clone.yml - stop if another running cluster archives to the same repository.
  - destroy.yml - ``destroy_repositories`` no longer deletes a repository or backup directory that another cluster uses.
  - site.yml and other playbooks - never deploy a backup passphrase that cannot open the existing backups.
  - backup role - pruning no longer deletes backups of another cluster.
  - pgbackrest role - members now list the archive correctly if a repository on the backup host has a path other than the default.
  - remove_node.yml, rotate_certificates.yml, rotate_passwords.yml and upgrade_postgresql.yml - stop if another cluster uses a backup destination.
  - backup role - a copy of an inventory does not claim the off-site prefix of a cluster that was deployed with release 0.3.
