---
major_changes:
  - rotate_certificates.yml - all certificates are issued anew and used without a dropped connection; with
    ``rotate_certificates_ca`` the authority is replaced in three proven steps, old and new trusted in between.
  - rotate_passwords.yml - takes PostgreSQL, PgBouncer and etcd too; pools learn changed passwords of applications at once, Patroni
    never is without etcd.
minor_changes:
  - check.yml, status.yml - ask PostgreSQL through every balancer who answers, see whether servers use the certificates on disk, and
    watch Patroni's timings and ``etcd-leader-away.path``; status shows the last changes of the leader and the primary's settings.
  - patroni - settings are checked against the running server's ``pg_settings`` before anything changes; parallel workers are
    computed from the host's cores; ``member_of`` for users.
  - preflight - refuses names of databases that PgBouncer cannot serve, lines of ``patroni_hba`` that lock out the cluster, and
    pools larger than ``max_connections``.
  - etcd_auth - ``previous_root_passwords`` and ``absent_users``.
bugfixes:
  - patroni - a certificate that is new together with Patroni's configuration is used, as when a host joins; Patroni overlooked it, ``check.yml`` said so
    and ``site.yml`` did nothing about it.
