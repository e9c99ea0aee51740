---
minor_changes:
  - check - new rules and alerts for setting drift, a missing firewall table, tables at risk, and Valkey primaries that reject writes.
  - host - the firewall rules return by themselves after another service has flushed them.
  - switchover, update - warn about unlogged tables.
