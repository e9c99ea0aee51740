---
security_fixes:
  - >-
    Root no longer follows names in folders that the users of services own (PgBouncer's take-over request, temporary servers of drills and restores,
    the folder of WAL, lock files below a world-writable folder), as such a user could lay a link there and let root overwrite, rename or give away
    any file of the host. Jobs of backups now lock each other out below ``/run/holdfast/locks``.
