---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - backup role - listing the backups no longer keeps the file list of every retained dump in memory.
  - backup role - listing off-site copies on S3 no longer sends two requests for each file, which could time out for dumps of many tables.
  - backup role - a long line in a program's error output no longer hides the cause, such as a lock table that is too small for ``pg_dump``.
  - restore_drill playbook - a database with thousands of tables that use an extension's types no longer fails with ``out of shared memory``.
  - postgresql_objects - privileges are granted only on the tables that lack them. Each run used to rewrite the catalog row of every table.
  - backup role - the progress of a physical backup now includes bundled files. With many small tables, it appeared to stop.
  - restore_drill playbook - the temporary server no longer uses ``/dev/shm``, which it could fill for a database server on the same host.
