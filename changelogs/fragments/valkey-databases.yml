---
bugfixes:
  - >-
    Valkey - slots that move key by key in a cluster with several databases (C(cluster-databases), Valkey 9.0 and later) take the keys
    of all databases along. Before, those outside of database 0 were lost. Healing counts keys in all databases, too.
  - >-
    valkey_cluster, valkey_slots - C(migration=auto) moves slots of servers with several databases key by key and C(atomic) is refused
    there, since Valkey 9.1.2 applies to another database what clients write to database 0 during an atomic migration.
  - valkey_cluster, valkey_slots - a server that lacks a database in which the source has keys is refused before a slot moves.
  - >-
    valkey_config - fewer C(cluster-databases) than hold keys are refused before anything changes. Before, the server did not start again
    after its restart.
  - valkey_restore - a cluster that lacks a database of the backup is refused before the first key.
  - >-
    valkey, pgbackrest - a password or passphrase that the inventory gives does not make an unused file in C(cluster_secrets_dir) any
    more.
  - >-
    valkey_cluster, valkey_slots - where keys of one slot lie in several places the message says how to bring them together. Before, it
    said to delete keys, which servers refuse with C(CLUSTERDOWN) while the slot has no owner.
  - >-
    valkey_cluster, valkey_slots - a run in which nothing is to do waits until each server serves. Before, it ended while one that had just
    started, or had been cut off, still answered C(CLUSTERDOWN).
minor_changes:
  - valkey_backup - the manifest says in which databases each shard has keys, and its samples come from all of them.
  - valkey_cluster, valkey_slots - libraries of functions are loaded on a primary before it gets its first slots.
  - >-
    valkey_replication_check - finds primaries whose libraries of functions differ (C(functions_missing), C(functions_differ)) and
    servers that have not as many databases as the others (C(databases_differ)).
