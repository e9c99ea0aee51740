---
# SPDX-License-Identifier: Apache-2.0
# Where backups and WAL go. The position in the list is the number pgBackRest knows a repository by: add at the end.
pgbackrest_repositories: "{{ [{'name': 'main', 'type': 'host'}] if groups['backup'] | default([]) | length > 0 else [] }}"

# How backups are made.
pgbackrest_backup_standby: prefer
pgbackrest_process_max: 2
pgbackrest_compress_type: zst
pgbackrest_compress_level: 3
pgbackrest_start_fast: true

# How WAL travels.
pgbackrest_archive_async: true
pgbackrest_archive_timeout: 60
pgbackrest_archive_get_queue_max: 128MiB
pgbackrest_archive_push_queue_max: ""
pgbackrest_archive_get_io_timeout: 10
pgbackrest_spool_dir: /var/spool/pgbackrest

# More options of pgBackRest for the section [global].
pgbackrest_options: {}
