---
minor_changes:
  - check.yml - names a replica of Valkey that is older than its primary (``replica_older``), as what only the newer release knows is missing there.
