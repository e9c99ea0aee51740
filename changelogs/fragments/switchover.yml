---
major_changes:
  - switchover.yml - another member leads while clients behind PgBouncer wait, without an error. Pools are held by a program on
    each balancer that resumes them whatever becomes of the controller.
minor_changes:
  - patroni - ``wal_retrieve_retry_interval`` is 250 ms, so that the first commit on a new primary does not wait up to 5 s for a replica.
  - pgbouncer - the user ``pgbouncer`` may administer over the network with its password, which switchover.yml uses.
  - patroni - replicas ask the new primary before the repository (``restore-wal``), and other members are woken when somebody begins to
    lead, so that commits on a new primary wait less.
  - patroni - replicas stream from a new leader as soon as that has the lock (``patroni_follow``), after a switchover and after a failover; commits no
    longer wait for the two seconds that Patroni gives them.
bugfixes:
  - patroni - archiving no longer stops after several switchovers. Members that led in turn archived the segment in which an earlier timeline
    ended, each with other bytes after that end; the second one failed for ever and made the next switchover take too long.
