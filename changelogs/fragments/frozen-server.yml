---
bugfixes:
  - HAProxy - new connections wait instead of being routed to a server that is frozen, shutting down or recovering from a crash.
    The failed login made PgBouncer reject its clients until the failover was complete.
