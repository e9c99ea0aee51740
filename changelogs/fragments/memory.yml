---
minor_changes:
  - patroni role - ``patroni_process_memory`` limits the memory of each PostgreSQL process, so that a runaway query fails without crash recovery.
  - preflight role - the memory budget includes the default ``shared_buffers``, and warns about Valkey's forks on a PostgreSQL host.
