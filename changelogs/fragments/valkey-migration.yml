---
minor_changes:
  - valkey_cluster - slots move by several movers at once in rounds bounded by time, bytes and keys, and atomically between
    servers of version 9.0 and later (``migration``); ``keys_per_second`` and ``max_p99`` limit the load.
bugfixes:
  - valkey_cluster, valkey_slots - a move awaits replicas that are late with the state of a slot (``NOREPLICAS``). It used to end there.
  - valkey_cluster, valkey_slots - healing waits until the members that give and take a slot know its owner. It used to end with
    ``CLUSTERDOWN Hash slot not served`` where the owner had got the slot a moment before.
