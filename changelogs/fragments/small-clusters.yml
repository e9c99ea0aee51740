---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - site.yml - clusters of one or two hosts are supported, and grow to three hosts without downtime.
  - update.yml - a primary that no replica can take over from is restarted while the pools are paused.
  - backup - without a backup host, dumps, Valkey backups and restore drills run on the first running PostgreSQL host. They stop before they take
    the disk space or memory that the databases need.
  - preflight - warn if the only copy of the backups is on a database host (``backup_single_copy``).
  - init.yml - new playbook that inspects the given hosts and writes an inventory and an ``ansible.cfg``.
  - lab - ``make lab HOSTS=1`` deploys one host and publishes its ports on localhost.
bugfixes:
  - pgbackrest - a backup host that is also a PostgreSQL replica now creates the stanza and takes the backups, including those to object stores.
  - pgbackrest - without a backup host, the members no longer check WAL archiving at the same time, which could time out.
breaking_changes:
  - readable callback - the output is now one line per stage, the changes and a summary. Use ``-v`` or ``display_skipped_hosts = True`` for every task.
  - backup - a cluster that has a repository but no backup host now runs the weekly restore drill on its first PostgreSQL host.
