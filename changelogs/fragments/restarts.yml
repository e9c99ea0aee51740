---
breaking_changes:
  - unit - ``pending`` is the list of files that would change, so that check mode announces a restart only where a file of ``restart_on`` is
    among them.
minor_changes:
  - unit - ``restart_by``, a command that lets a new process take the place of one that runs.
bugfixes:
  - pgbouncer - what needs a new process, such as ``pgbouncer_max_client_connections`` above the limit of open files or another
    ``pgbouncer_drain``, no longer restarts PgBouncer on all balancers in one second, each closing its listener until its longest query had
    ended. A new process takes over, on one balancer after the other, and check mode says so.
  - haproxy - keepalived is restarted on one balancer after the other.
  - pgbouncer, haproxy, pgbackrest - check mode no longer announces a restart where a reload follows.
