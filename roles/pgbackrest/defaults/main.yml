---
# SPDX-License-Identifier: Apache-2.0
# Repositories for backups and WAL. The list position determines the repository number, so always append new entries.
pgbackrest_repositories: "{{ [{'name': 'main', 'type': 'host'}] if groups['backup'] | default([]) | length > 0 else [] }}"

# Backup settings.
pgbackrest_backup_standby: prefer
pgbackrest_process_max: 0
pgbackrest_compress_type: zst
pgbackrest_compress_level: 3
pgbackrest_start_fast: true

# WAL archiving.
pgbackrest_archive_async: true
pgbackrest_archive_timeout: 60
pgbackrest_archive_get_queue_max: 128MiB
pgbackrest_archive_push_queue_max: ""
pgbackrest_archive_get_io_timeout: 10
pgbackrest_spool_dir: /var/spool/pgbackrest

# Additional pgBackRest options for the [global] section.
pgbackrest_options: {}
