---
# SPDX-License-Identifier: Apache-2.0
breaking_changes:
  - patroni role - declared databases, ``postgres`` and ``template1`` are closed to ``PUBLIC``. Users who exist keep their rights.
    A new user needs to own the database, or to stand in its ``users`` or ``access``.
  - pgbouncer role - over the network the console is for the new user ``pgbouncer_console``, from members and balancers, and no longer for ``pgbouncer``.
minor_changes:
  - pgbouncer role - new balancers run PgBouncer as a system user of its own; ``cluster_pgbouncer_user`` brings standing ones there.
  - tls role - ``tls_revoked`` makes PostgreSQL and HAProxy's statistics refuse lost certificates.
  - tls role - ``tls_keys_folder`` issues the certificates of a second site, which no longer needs the authorities' keys.
  - pgbackrest role - an object store with ``host`` is reached through that backup host, so PostgreSQL hosts hold none of its keys.
  - cluster role - ``cluster_audit`` records who connected from where.
