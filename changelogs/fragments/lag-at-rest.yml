---
bugfixes:
  - postgresql_replication_check - a replica that has all WAL of a primary at rest is no longer said to lag by seconds.
