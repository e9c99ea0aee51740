---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - Restores, clones, backups, drills and major upgrades run in a systemd scope and continue if the controller is lost. A rerun waits for them.
    The new ``cancel`` playbook stops them.
  - restore_postgresql playbook - an interrupted copy keeps the files that are complete, and a failed fetch from the WAL archive is retried.
  - upgrade_postgresql playbook - add ``upgrade_timeout``.
  - valkey_replication_check - add the ``wait`` and ``wait_for`` options.
breaking_changes:
  - backup role - the ``timeout`` of a job now limits the time without progress instead of the run time, and defaults to two hours.
  - patroni_cluster_info - the wait for a copy is now extended with ``unit``, on the member's own host, instead of with ``monitor_password``.
  - restore_postgresql playbook - members that missed a restore are recorded in etcd instead of the secrets directory.
    Rebuild such members before you upgrade the collection.
bugfixes:
  - Copies, WAL replay, crash recovery, shutdowns and Valkey synchronization no longer time out while they are making progress.
  - patroni role - a member that missed a restore is no longer deleted again by the next run.
  - status playbook - show the progress of a base backup if ``cluster_address`` is a host name.
