---
bugfixes:
  - HAProxy - new connections wait instead of being routed to a frozen server.
    The failed login made PgBouncer reject its clients until the failover was complete.
