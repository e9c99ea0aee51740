---
major_changes:
  - >-
    applications - declared once by name, databases, Valkey and language, each gets its users, databases, pools and certificate. Entries of
    the inventory's own win. An application that is taken out again loses login, passwords and certificate after a confirmation, never data.
  - endpoints.yml - writes how each application connects, as the drivers of its language take it, after it has logged in as the application does.
minor_changes:
  - >-
    patroni - ``patroni_event_stores`` and ``patroni_akka`` make schemas for Marten and Akka.NET, with users who may do what they are for and
    no more. ``patroni_databases[].access`` gives such rights in any schema, for tables to come as well.
  - tls - certificates of clients also as PKCS#8 DER and PKCS#12 (``tls_clients[].forms``), renewed together with the PEM pair.
  - preflight - hosts in the group ``application`` are known and left alone.
bugfixes:
  - secret - a folder of secrets that certificates had made first had no ``.gitignore``.
