---
security_fixes:
  - backup - jobs and the temporary Valkey server of drills and restores run as the user ``holdfast-backup`` instead of root.
    Backups that exist are given to that user by the next job, and ``backup_metrics_file`` becomes a link.
bugfixes:
  - backup - a drill of all engines no longer fails on a cluster that has no archive of events.
  - restore_postgresql - an LSN that the running primary has written but not yet archived is no longer refused.
  - patroni_cluster_info - a wait also covers the moment in which a restored cluster has a leader and no configuration yet.
  - Of two runs that begin at the same moment one works; both could be refused.
  - remove_node - backup jobs no longer name the host that was removed.
  - renumber - a Patroni that kept running while its host moved no longer stops the playbook.
