---
bugfixes:
  - pgbackrest_stanza - an installation no longer fails with error 050 when WAL archiving holds the stanza's lock.
