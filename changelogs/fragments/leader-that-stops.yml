---
bugfixes:
  - >-
    haproxy - a primary that lost its store stops and starts again to be read. If stopping took longer than a moment, writers were led to the
    read-only server for up to a second (SQLSTATE 25006). Patroni calls such a server the primary until it has stopped; now its answer counts only
    if PostgreSQL gave it.
