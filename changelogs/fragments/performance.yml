---
minor_changes:
  - patroni role - ``patroni_workload`` and ``patroni_storage`` tune PostgreSQL for the machine. Existing clusters change only on request.
