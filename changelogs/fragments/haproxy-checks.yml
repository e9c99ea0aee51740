---
bugfixes:
  - haproxy - writers reach a new primary when its PostgreSQL takes writes, no longer as soon as it holds the leader key, so that they see
    no error 25006 after an unplanned failover.
  - haproxy - a client certificate that has run out shows at the next checks; resumed TLS sessions hid it until HAProxy's next restart
    took all members down at once.
minor_changes:
  - faults - every error that a client saw is counted by SQLSTATE, and a writer that met a read-only server is a broken promise.
