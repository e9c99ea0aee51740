---
minor_changes:
  - valkey - a timer on the hosts moves primaries by planned failover when one host holds a majority of them, without a
    controller (``valkey_respread``).
