---
bugfixes:
  - backup - a dump whose member's host falls silent gives that host up after half a minute, whatever the kernel's settings are.
  - patroni - a former primary that returned to a cluster at rest could stay in the state ``starting`` until an application wrote.
    ``patroni-follow`` now writes one record of WAL for each replica that comes.
  - check - a replica of a cluster at rest that had received part of a record counted as behind by the time since the last commit.
