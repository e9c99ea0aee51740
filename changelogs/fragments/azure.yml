---
major_changes:
  - akka_azure_migrate - new module and playbook that bring journals and snapshots of Akka.Persistence.Azure from Azure Table and Blob into
    tables of Akka.Persistence.Sql, while actors work and once more when they have stopped.
minor_changes:
  - restore_postgresql - ``restore_flush_valkey`` empties Valkey before the restored database is open; without it the playbook says that the
    cache is newer.
  - valkey_flush - new module that deletes all keys of a cluster.
  - akka_import - new option ``offsets`` translates offsets of readers by tag.
