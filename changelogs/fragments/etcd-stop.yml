---
bugfixes:
  - etcd - a member that was restarted at the moment in which PostgreSQL's primary renewed its lock made the primary step down. Members are
    stopped at once instead of in good order, so that Patroni asks the next one.
  - valkey - the timer that spreads primaries rests while servers get a newer program, so that no old primary has to follow a newer one.
