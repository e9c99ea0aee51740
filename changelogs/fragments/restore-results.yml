---
# SPDX-License-Identifier: Apache-2.0
breaking_changes:
  - >-
    restore_postgresql, clone, restore_valkey - if an earlier restore is unfinished and clients may have changed the data since, the same request
    now fails instead of resuming it. Choose with ``restore_unfinished=resume`` or ``restore_unfinished=restart``.
  - >-
    restore_logical - ``restore_kind=globals`` no longer changes the users in the inventory or recreates those marked as absent. It overwrites
    other existing roles only with ``restore_replace=true``.
minor_changes:
  - check - the critical rule ``operation_unfinished`` reports an unfinished restore, clone, disaster recovery or upgrade.
  - check - ``operation_unfinished`` also warns about an unfinished password or certificate rotation.
  - postgresql_passwords - add the ``skip_missing`` option.
  - valkey_restore - add the ``unfinished`` option.
security_fixes:
  - clone - ``clone_sql`` no longer runs with the source's repository credentials in its environment.
  - >-
    clone - masked values no longer remain in the statistics catalogs, the files of pg_stat_statements or the source's server logs. The source's
    prepared transactions, which kept ``VACUUM FULL`` from removing them, are rolled back.
  - restore_postgresql - users that were locked or removed after the recovery target can no longer log in to the restored cluster.
bugfixes:
  - restore_postgresql, clone, disaster_recovery, upgrade_postgresql - the final backup waits for pgBackRest's lock.
  - restore_postgresql, upgrade_postgresql - the operation is no longer recorded as complete if the backup host has failed.
  - disaster_recovery - the report states when PostgreSQL was restored by an earlier run.
  - rotate_certificates - all certificates are reissued, even if an earlier run was left unfinished.
  - rotate_passwords - fail if ``rotate_passwords_users`` names an unknown user, or if an unfinished rotation does not include a requested user.
  - reboot - ``reboot_force`` reboots all hosts, even if an earlier run was interrupted.
  - upgrade_postgresql - rolling back a logical upgrade after a password rotation sets the current passwords before the replicas start.
  - adopt - fail instead of reporting that there is nothing to do if the cluster has a primary that did not take over from the standalone server.
