---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Certificates for every service of every host
    description:
      - Keeps two certificate authorities for the inventory on the controller, the members' and the clients', issues what is missing,
        changed or about to expire, and places it on the hosts. Runs after the role P(holdfast.persistence.host#role), which brings the users.
      - A cluster of an earlier release has one authority until C(rotate_certificates.yml) brings the second one.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      tls_provider:
        type: str
        choices: [internal, own]
        default: internal
        description:
          - V(internal) keeps authorities of the cluster's own.
          - V(own) takes the files of O(tls_folder) as other authorities made them, checks and places them.
      tls_folder:
        type: path
        default: "{{ cluster_secrets_dir }}/tls"
        description:
          - Folder on the controller with C(ca.crt) and C(hosts/<host>/<service>.pem), each with private key and
            certificate. The services are C(etcd), C(etcd-client), C(postgresql), C(pgbouncer), C(haproxy), C(valkey), C(pgbackrest),
            C(backup), C(monitoring), C(exporter), and for users of PostgreSQL C(replicator), C(rewinder) and C(dumper).
          - C(clients-ca.crt) is the authority of people and applications. What it signs opens nothing between members.
          - pgBackRest looks for addresses among the DNS names of a certificate, so its own needs the address there, too.
      tls_keys_folder:
        type: path
        default: ""
        description: O(tls_folder) of another site, whose authorities' keys sign in this run and are not copied.
      tls_clients:
        type: list
        elements: dict
        default: []
        description: People and applications that get a certificate of the clients' authority, in C(clients/<name>.crt) and C(.key).
        options:
          name:
            type: str
            required: true
            description:
              - Common name of the certificate, and name of its files. Letters, digits, C(-), C(_) and C(.); not the name of a host, of a user of
                the collection's own, or one that begins like those of services (C(backup-), C(monitoring-), C(pgbackrest-)).
          forms:
            type: list
            elements: str
            choices: [der, pkcs12]
            description:
              - What drivers want beside the PEM pair, renewed together with it. V(der) is the private key as PKCS#8 DER in C(clients/<name>.der), for pgjdbc.
              - V(pkcs12) is key and certificate in C(clients/<name>.p12), for Java's key stores and .NET, with its password in C(clients/<name>.p12.password).
      tls_revoked:
        type: list
        elements: str
        default: []
        description:
          - Serial numbers of lost certificates, as C(openssl x509 -noout -serial) prints them. A certificate in use among them is issued anew.
          - PostgreSQL, etcd and HAProxy's statistics refuse them. PgBouncer and the other services don't, until the authority is replaced.
      tls_extra_names:
        type: list
        elements: str
        default: []
        description: More DNS names and addresses under which clients reach PostgreSQL, PgBouncer and Valkey on this host.
      tls_monitoring:
        type: bool
        description:
          - Whether this host gets C(monitoring.pem), a certificate of the members' authority for what reads metrics.
          - Computed if not given, true on hosts of the group C(monitoring).
      tls_days:
        type: int
        default: 365
        description: Days for which a new certificate is valid.
      tls_client_days:
        type: int
        default: 0
        description:
          - Days for which a new certificate of O(tls_clients) is valid; V(0) for O(tls_days).
          - A lost certificate is good until it ends, so choose few days if a pipeline brings renewed ones to the applications.
      tls_renew_days:
        type: int
        default: 30
        description: A certificate with fewer days left is issued anew.
      tls_ca_days:
        type: int
        default: 3650
        description: Days for which a new authority is valid.
      tls_rotation_step:
        type: str
        choices: [leaves, begin, switch, finish]
        default: leaves
        description: Step that C(rotate_certificates.yml) takes. Of no use elsewhere.
      tls_check_patience:
        type: int
        default: 30
        description: Seconds to wait until servers use new certificates.
