---
bugfixes:
  - >-
    patroni role - ``patroni-follow`` recreates the invalidated replication slot of a member or a standby cluster, and drops the slots
    left by a logical upgrade.
  - postgresql_replication_check - report inactive and invalidated slots, and retained WAL, on replicas as well as on the primary.
  - upgrade_postgresql.yml - the rollback of a logical upgrade keeps the declared ``ignore_slots`` entries, without which Patroni drops those slots.
  - check.yml - ``replica_streaming`` and its alert report a standby cluster that does not stream, for example because another one uses
    its ``primary_slot_name``.
