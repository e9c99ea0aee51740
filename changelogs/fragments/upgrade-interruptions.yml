---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - pgbackrest_stanza - after a major upgrade or the replacement of a cluster, the stanza is now upgraded even if a failing ``archive-push``
    holds pgBackRest's lock. The module reported no change, and WAL archiving kept failing until the playbook was rerun.
  - upgrade_postgresql playbook - a rerun no longer deletes the primary's new data directory if the previous run ended after the primary had
    recorded the upgrade as complete, but before all replicas had.
  - upgrade_postgresql playbook - with ``patroni_wal_dir``, an upgrade that was interrupted while it moved WAL can now be resumed or rolled back.
    PostgreSQL could be left without its WAL.
  - upgrade_postgresql playbook - a logical cutover that was interrupted after the first replica had started on the new version now resumes.
  - upgrade_postgresql playbook - a rollback stops the replicas before the primary, so that no replica is promoted and accepts writes that the
    rollback discards.
  - upgrade_postgresql playbook - rerunning an interrupted rollback no longer stops and restores members that already run the old version.
    After a failover between the two runs, this deleted the primary's data and lost acknowledged writes.
  - upgrade_postgresql playbook - a rerun no longer resumes the upgrade with the outdated data of a member that was unreachable during an
    automatic rollback. The playbook also no longer rolls back without an unreachable primary that may have accepted writes.
  - upgrade_postgresql playbook - ``upgrade_action=cleanup`` now deletes nothing until every member has finished the upgrade. After a partial
    cleanup, a rerun of the upgrade could delete the primary's new data directory.
