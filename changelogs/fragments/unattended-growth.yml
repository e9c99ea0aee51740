---
minor_changes:
  - >-
    pgbackrest role - the manifests of expired backups are deleted from ``backup.history`` after 365 days. To keep them longer, set
    ``retention-history`` in the repository's ``options``.
  - >-
    check.yml - the new rule ``data_retained`` and the alert ``PostgreSQLOldDataRetained`` report the data from before a restore or a
    major upgrade once it has been kept for 30 days.
  - >-
    check.yml - the new rule ``password_expiry`` and the alert ``PostgreSQLPasswordExpiring`` report PostgreSQL passwords that expire
    within 30 days.
  - preflight - the new rule ``backup_unbounded`` warns about an off-site target without ``retention``.
