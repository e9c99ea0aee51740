---
bugfixes:
  - files, backup, valkey_restore, pgbouncer_pool, backup_schedule - folders that are made on the way have their mode whatever the umask of root is.
    With ``umask 077`` services could not reach their own files.
