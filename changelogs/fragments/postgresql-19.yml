---
minor_changes:
  - patroni - support PostgreSQL 19. ``max_locks_per_transaction`` is 128 there, automatic ``ANALYZE`` is still logged, and the ``mixed``
    and ``olap`` profiles keep JIT enabled.
  - upgrade_postgresql.yml - upgrade to PostgreSQL 19 with either method. A changed ``max_locks_per_transaction`` must be confirmed with
    ``upgrade_accept=locks``, because the same value yields fewer locks.
bugfixes:
  - upgrade_postgresql.yml - a role that the new version rejects no longer hides the other reasons against an upgrade.
