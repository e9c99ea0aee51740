---
minor_changes:
  - haproxy role - health checks whose result follows from another check are suspended while the primary is healthy.
