bugfixes:
  - haproxy - a connection is not sent to a server whose host is gone, where it waited for its timeout and, with HAProxy 3.0, for ever when
    the server was marked down meanwhile; PgBouncer's read-only pool then stood still for 45 seconds.
  - haproxy - connections held for a replica go to the primary as soon as no replica is left, not after ``haproxy_hold`` seconds.
  - postgresql_replication_check - settings of a recovery that wait for a restart of a promoted primary are no finding.
