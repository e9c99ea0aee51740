---
major_changes:
  - backup - new role for backup jobs as systemd timers that run without a controller, with dumps of databases and roles, retention,
    copies in S3 and Azure Blob, a catalogue of all engines and repositories, and metrics for Prometheus.
  - backup_schedule - new module that keeps declared jobs as timers.
  - backup_info - new module that reads the catalogue from the stores themselves.
  - backup - new playbook that backs every engine up as one set.
  - restore_logical - new playbook that restores one database, single tables or the roles, from a dump or from a physical backup.
minor_changes:
  - check - fails where no good or no proved backup is young enough, and where a repository does not answer.
  - status - shows the last good and the last proved backup of each engine and the next runs.
  - patroni - has a user ``dumper`` that reads everything for backups, where there is a backup host.
  - tls - a client certificate for backups on the hosts of the group ``backup``.
  - host - rclone on backup hosts.
bugfixes:
  - pgbackrest_stanza - does not fail while a backup runs.
