---
minor_changes:
  - >-
    patroni - ``patroni_wal_dir`` puts WAL on a disk of its own; new clusters, copies, pgBackRest, standby clusters and restores keep it there.
  - patroni - a data directory in a folder that does not exist is made, for the user postgres.
  - >-
    restore_postgresql.yml - a data directory behind a symbolic link is restored to the place where it is. What can't be moved aside (a mount
    point, tablespaces, WAL behind a link that nobody declared) is refused on every host before the cluster is stopped.
  - >-
    preflight - refuses a ``patroni_data_dir`` other than the one that the running cluster's data is in, a data directory that is a mount point,
    a ``patroni_wal_dir`` in the data directory or above it, and locales in ``patroni_initdb`` that a host lacks.
bugfixes:
  - A changed ``patroni_data_dir`` was accepted on a running cluster, which Patroni would have filled with a second copy at its next start.
