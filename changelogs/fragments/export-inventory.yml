---
major_changes:
  - export_inventory - new playbook that reads a running cluster made by others (Patroni, PostgreSQL, PgBouncer, HAProxy, Valkey) and writes the
    inventory that would keep it, with comments on what has to be decided and which secrets have to be brought.
  - cluster_facts - new module that reads what a running cluster has on a host, without its secrets.
  - export_inventory - new module that writes an inventory out of that.
