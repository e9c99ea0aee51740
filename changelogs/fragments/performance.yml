---
minor_changes:
  - patroni role - ``patroni_workload`` and ``patroni_storage`` tune PostgreSQL for the machine. Existing clusters change only on request.
  - status and report playbooks - show top statements, blocking sessions, long transactions, bloat and wraparound risk, as does a new dashboard.
  - patroni role - log statements that take more than a second, without their bind parameters.
  - patroni role - load ``pg_stat_statements``. Existing clusters report a pending restart until ``update.yml`` has run (``patroni_query_statistics``).
  - host and pgbackrest roles - rotate pgBackRest's logs, and limit the journal with ``host_journal_size``.
