---
major_changes:
  - pgbackrest - new role for physical backups and WAL of PostgreSQL, with repositories on a backup host (mutual TLS, no SSH), a
    disk, S3 and Azure Blob, several at once, encrypted; it follows the primary by itself.
  - pgbackrest_stanza - new module that creates or upgrades the stanza and refuses a repository of another cluster.
minor_changes:
  - patroni - archives WAL and makes replicas from backups where repositories are declared; the replica is copied from the primary
    where the newest backup is not of the primary's own timeline.
  - destroy - keeps repositories unless ``destroy_repositories`` is set.
