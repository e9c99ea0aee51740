---
minor_changes:
  - check - ``backup_archive_gap``, WAL that is missing inside a repository, where ``pgbackrest_archive_push_queue_max`` lets pgBackRest
    drop it; its own ``info``, ``verify`` and ``check`` say ok over it.
  - check - ``backup_job_never_ran``, a backup job whose first time is over and that has never run.
  - restore_postgresql - says which WAL is missing behind the chosen backup, where recovery would end without a word.
