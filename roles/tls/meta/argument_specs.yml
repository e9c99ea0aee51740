---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Issue and install TLS certificates for all services
    description:
      - Maintains an internal CA and a client CA on the controller, issues or renews certificates as needed, and installs them on the hosts. Must run after
        P(holdfast.persistence.host#role), which creates the system users.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      tls_provider:
        type: str
        choices: [internal, own]
        default: internal
        description:
          - V(internal) issues certificates from CAs managed by the collection.
          - V(own) validates and installs externally issued certificates from O(tls_dir).
      tls_dir:
        type: path
        default: "{{ cluster_secrets_dir }}/tls"
        description:
          - Directory on the controller that contains C(ca.crt) and the C(hosts/<host>/<service>.pem) files. Each PEM file holds a private key and certificate.
            The services are C(etcd), C(etcd-client), C(postgresql), C(pgbouncer), C(haproxy), C(valkey), C(pgbackrest), C(backup), C(monitoring) and
            C(exporter). For the PostgreSQL users C(replicator), C(rewinder) and C(dumper), replace C(<service>) with the user name.
          - With O(tls_provider=internal), these files are in the secret store, into which any files in the directory are moved.
          - C(clients-ca.crt) is the CA for users and applications. Certificates issued by this CA are not accepted for connections between members.
          - The pgBackRest certificate must also list the host's IP address as a DNS subject alternative name, because pgBackRest matches addresses against
            DNS entries.
      tls_keys_dir:
        type: path
        default: ""
        description: Path to another site's O(tls_dir). The CA keys in that directory, or in the copy of that site's secret store next to it, are
          used to sign certificates during this run, but are not copied.
      tls_clients:
        type: list
        elements: dict
        default: []
        description: Users and applications that need a certificate from the client CA. The files are C(clients/<name>.crt) and C(clients/<name>.key).
        options:
          name:
            type: str
            required: true
            description:
              - Common name and file name of the certificate. May contain letters, digits, C(-), C(_) and C(.). Must not match a host name or an internal
                user name, or start with a service prefix (C(backup-), C(monitoring-), C(pgbackrest-)).
          formats:
            type: list
            elements: str
            choices: [der, pkcs12]
            description:
              - Additional formats to generate. They are renewed together with the PEM files.
              - V(der) writes the private key in PKCS#8 DER format to C(clients/<name>.der), for pgjdbc.
              - V(pkcs12) writes the key and certificate to C(clients/<name>.p12), for Java keystores and .NET. The password is stored in
                C(clients/<name>.p12.password).
      tls_revoked:
        type: list
        elements: str
        default: []
        description:
          - Serial numbers of certificates to revoke, as printed by C(openssl x509 -noout -serial). Revoked certificates that are still in use are reissued.
          - PostgreSQL, etcd and the HAProxy statistics page reject revoked certificates. PgBouncer and the other services accept them until the CA is rotated.
      tls_extra_names:
        type: list
        elements: str
        default: []
        description: Additional DNS names and IP addresses that clients use to reach PostgreSQL, PgBouncer and Valkey on this host.
      tls_monitoring:
        type: bool
        description:
          - Whether to install C(monitoring.pem), the certificate used to scrape metrics. It is issued by the internal CA.
          - Defaults to V(true) on hosts in the C(monitoring) group.
      tls_days:
        type: int
        default: 0
        description:
          - Validity period of new certificates, in days. With V(0), they are valid for as long as their CA, and need no renewal.
          - Apple's TLS stack, which .NET uses on macOS, rejects a server certificate that is valid for more than 825 days.
      tls_client_days:
        type: int
        default: 0
        description:
          - Validity period of new O(tls_clients) certificates, in days. V(0) uses O(tls_days).
          - A leaked certificate remains valid until it expires, so use a short validity period if you deploy renewed certificates automatically.
      tls_renew_days:
        type: int
        default: 30
        description: Renew certificates that expire within this number of days.
      tls_ca_days:
        type: int
        default: 18250
        description: Validity period of a new CA, in days.
      tls_check_timeout:
        type: int
        default: 30
        description: Maximum number of seconds to wait for servers to load new certificates.
