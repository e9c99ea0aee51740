---
minor_changes:
  - patroni role - the guard terminates the largest session before the host runs out of memory (``patroni_guard_minimum_memory``).
  - preflight role - the memory budget includes the default ``shared_buffers``, and warns about Valkey's forks on a PostgreSQL host.
