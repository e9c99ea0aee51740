---
bugfixes:
  - >-
    endpoints.yml, restore_postgresql.yml - stopped if the first host of a group was down (``restore_flush_valkey``). Another host does the work
    now. Places where nobody listens are a warning of ``endpoints.yml`` if the same login works elsewhere.
  - akka_azure_migrate.yml, akka_import.yml, events_import.yml, restore_logical.yml - lost their rights in PostgreSQL if its first host was down.
