---
major_changes:
  - event_store_export, event_store_import - new modules that bring Marten event stores, or ranges of them, into archives and back, with
    ids, versions and sequence numbers kept or new numbers drawn.
  - akka_export, akka_import - new modules that do so with journals and snapshots of Akka.NET.
  - events_export, events_import, akka_export, akka_import - new playbooks, whose archives lie beside the other backups.
  - backup_schedule - new kind of jobs ``events``; archives are in the catalogue, kept by ``backup_retention.events``, carried off site and
    proved by drills.
minor_changes:
  - host - backup hosts get the package zstd.
