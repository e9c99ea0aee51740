---
minor_changes:
  - valkey - ``maxmemory``, ``maxmemory-policy``, ``maxclients`` and ``min-replicas-to-write`` are validated against the running server.
  - valkey_slots, valkey_cluster - reject moving keys above ``max_key_mib``, and fail if a shard fails over during a move.
bugfixes:
  - status, check - a Valkey server that is busy with a script no longer hides the others.
