---
breaking_changes:
  - >-
    preflight - refuses entries of ``patroni_users``, ``pgbouncer_admin_users`` and ``pgbouncer_stats_users`` with the name of a user of the tier's
    own, such as ``replicator`` or ``dumper`` (rule ``postgresql_user_reserved``). Such an entry took that user's password and rights away.
minor_changes:
  - >-
    preflight - refuses entries of ``patroni_users`` that PostgreSQL would refuse to create after the rest of the tier had been changed
    (rule ``postgresql_user_impossible``).
