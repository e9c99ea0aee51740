---
major_changes:
  - patroni role - naming an extension on a database installs its packages, preloads its library, and creates or updates it.
breaking_changes:
  - patroni role - an extension that ``docs/extensions.md`` does not list needs an entry in ``patroni_extensions_extra``.
  - patroni role - ``site.yml`` updates declared extensions to the version of their package.
  - patroni role - a declared pg_cron runs its jobs in background workers after the next restart.
bugfixes:
  - restore_logical playbook - restores databases with TimescaleDB, pg_cron or user-defined PostGIS coordinate systems.
  - restore_logical playbook - rejects a hypertable or a partitioned table without its partitions, which was restored empty.
  - restore_drill playbook - no longer fails for a database with pgaudit.
  - clone playbook - turns off pg_partman's maintenance, and stops if an extension of the source is not installed.
  - upgrade_postgresql playbook - accepts pg_cron in any database, and explains why TimescaleDB or a geography column prevents an upgrade.
