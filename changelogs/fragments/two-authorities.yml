---
major_changes:
  - tls - two authorities, the members' and the clients'. An application's certificate no longer opens etcd, Patroni's REST API, pgBackRest or
    Valkey's cluster bus. A standing cluster keeps its one authority until ``rotate_certificates.yml`` with ``rotate_certificates_ca`` brings the
    second one; ``check.yml`` warns until then (``authorities_apart``).
breaking_changes:
  - cluster - ``cluster_client_certificates`` is ``patroni_client_certificates``, ``pgbouncer_client_certificates`` and
    ``valkey_client_certificates`` now; preflight answers the old name with the new ones.
  - valkey - clients log in by password over verified TLS (``valkey_client_certificates`` is false). Once there are two authorities, a client that
    shows a certificate all the same is refused.
  - tls - with ``tls_provider`` own, PostgreSQL hosts need ``replicator.pem`` and ``rewinder.pem``, backup hosts ``dumper.pem``. Nothing changes
    until the files are there.
  - preflight - refuses names in ``tls_clients`` that could pass for a member's.
  - tls - release 0.1 knows one authority, so there is no way back to it once ``rotate_certificates.yml`` has brought the second one.
minor_changes:
  - tls_check - ``clients`` of an endpoint, ``clients_trusted`` and ``clients_distrusted``.
  - tls - ``tls_monitoring`` gives a host a members' certificate for what reads metrics.
security_fixes:
  - restore_logical.yml, events_import.yml, akka_import.yml, akka_azure_migrate.yml - the password of the temporary superuser no longer gets into the
    journal of the backup host.
  - patroni - the REST API demands a user and a generated password for everything that changes something, beside certificate and address.
  - patroni - ``replicator``, ``rewinder`` and ``dumper`` come in only with a certificate of their own name. Before, a password was enough for clients of
    a balancer that is a member as well. A standing cluster demands these certificates at the end of the first ``site.yml`` that reaches all hosts.
  - patroni - PgBouncer's lookup of passwords leaves out the collection's own users.
  - patroni - fencing powers off declared members at declared addresses only, whatever the store says.
  - etcd - peers demand a name of each other that only members' certificates have.
bugfixes:
  - patroni - the guard reads Patroni's configuration again after it changed; with passwords of before a rotation it could not reach the store.
