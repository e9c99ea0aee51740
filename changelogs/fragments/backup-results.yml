---
# SPDX-License-Identifier: Apache-2.0
breaking_changes:
  - preflight - the new rule ``pgbackrest_unscheduled`` rejects a ``disk`` repository with a dedicated backup host, which never backed up to it.
bugfixes:
  - check - a failed restore drill is no longer hidden by a successful one in another repository or of another event archive.
  - backup - ``BackupJobFailed`` fires for a job that was killed, and a failure is reported until a later run has succeeded.
  - restore_valkey - repeating a restore without ``restore_label`` fails instead of loading the data that the first restore replaced.
  - backup - fail if no host took the requested physical backup, or if ``backup_upload`` is set without an off-site target.
  - restore_valkey - rolling back a restore with ``restore_existing=flush`` that had failed to back up the existing data no longer deletes that data.
  - restore_valkey - a rollback reports an empty cluster only if it has emptied it, and names the correct backup in check mode.
  - check - a recent backup in another pgBackRest repository, or a recent dump of another database, no longer hides ``backup_overdue``.
  - check - ``backup_broken`` names the directory to delete if a manifest is unreadable, because such a backup is never pruned.
