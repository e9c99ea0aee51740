---
minor_changes:
  - status, check - the module that asks a host is smaller, and the controller evaluates what many questions share once.
  - patroni - ``restore-wal`` does not fetch a timeline's history that the server has, which shortens a promotion.
  - preflight - apt resolves the installation without simulating it, and fetches no descriptions of packages.
  - patroni - ``pg_rewind`` runs without JIT compilation, so a former primary rejoins sooner.
  - haproxy - keepalived's health check uses less CPU time.
bugfixes:
  - valkey_cluster - more than 28 servers with TLS gossip more slowly while they meet, and keep their node timeout.
    On busy hosts they declared each other failed.
