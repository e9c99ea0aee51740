---
major_changes:
  - valkey_backup - new module that makes a backup of a whole Valkey cluster at one moment, over the replication protocol, as RDB files
    or append-only folders.
  - valkey_restore, restore_valkey.yml - restore such a backup into any number of shards; goes on after an interruption, goes back.
  - restore_drill.yml - restores the newest backups of PostgreSQL and Valkey on the backup host, looks at them and writes the verdict;
    by a timer, too.
minor_changes:
  - valkey - a user ``backup`` where there is a backup host; the preflight refuses an application's user of that name.
