---
bugfixes:
  - Run lock - a container with the same host name no longer takes over a live lock, and a run that loses its lock stops.
breaking_changes:
  - Run lock - ``events_import.yml``, ``akka_import.yml`` and ``akka_azure_migrate.yml`` now take the lock,
    because they share a temporary user with ``restore_logical.yml``.
