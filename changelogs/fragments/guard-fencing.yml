---
major_changes:
  - patroni - a guard on every host gives up the lead when the postmaster takes no new connection, or the file system of data or WAL is
    full, read-only or completes no write in time (``patroni_guard``).
  - patroni - ``patroni_fencing_command`` powers the silent host of a primary off; with its success confirmed the dead member's lease is
    ended, so that a replica leads at once.
minor_changes:
  - patroni - the guard wakes Patroni when PostgreSQL is gone, so that a killed postmaster is noticed at once.
  - patroni - the guard wakes Patroni when the clock was set, which Patroni counts its turns and its lease by.
