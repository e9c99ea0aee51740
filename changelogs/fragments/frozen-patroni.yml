---
minor_changes:
  - patroni - the guard restarts a frozen Patroni process before its leader lock expires, so that no failover is needed.
