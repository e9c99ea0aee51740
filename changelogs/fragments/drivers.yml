---
major_changes:
  - >-
    pgbouncer - clients that share a connection are kept apart (``pgbouncer_isolation: checked``, the default). Drivers that prepare an unnamed
    statement in one round and execute it in the next, Go's lib/pq and Python's pg8000 in their defaults, got rows of another client's
    statement and wrote into another client's table without an error; now they get an error at the first statement. ``fast`` is the behaviour
    of before, ``clean`` also keeps settings and locks apart.
  - >-
    pgbouncer - each database has a session pool ``NAME_session`` beside the shared one (``pgbouncer_session_databases``), for ``LISTEN``,
    ``SET``, advisory locks, and drivers that a transaction pool disconnects. ``pgbouncer_max_database_connections`` is 40 by default, so that
    both have room.
  - >-
    patroni - ``settings`` of databases and users, ``database_settings`` of users; the pools take them up at once. New module
    postgresql_session_defaults.
  - >-
    renew_pools.yml - renews the pools' connections after a migration, without an error for any client. ``SELECT holdfast.renew_pools()`` does the
    same as the last statement of a migration, by the program pgbouncer-renew on each balancer, which now also needs python3-psycopg2.
  - >-
    check.yml - finds errors that drivers get from shared connections, with the driver's name and its remedy, and what clients have left there -
    advisory locks, settings, cursors, transactions that would stop a switchover.
minor_changes:
  - >-
    switchover.yml, update.yml - clients of session pools no longer keep a pause from being reached; their sessions are ended when the last
    transaction of the others has ended.
  - pgbouncer - ``IntervalStyle`` and ``default_transaction_read_only`` belong to each client (``pgbouncer_track_extra_parameters``).
  - preflight - the sessions of a database are added to its pools, and a database named like the session name of another one is refused.
bugfixes:
  - site.yml - refuses a database in PostgreSQL that has the session name of another one (``orderdb_session``), as it does for ``orderdb_ro``.
  - >-
    connecting.md - keepalives in the URL are for libpq only (asyncpg, lib/pq, pgx and postgres.js cannot connect with them); the example of valkey-py
    checks names.
