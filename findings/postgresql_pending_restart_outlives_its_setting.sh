#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# pg_settings.pending_restart remains true after the change that caused it has been removed from the configuration file.
#
# PostgreSQL 17.12. The manual says that the column is true if the value has been changed in the configuration file but needs a restart.
# Here the file is back in its original state, and a restart would change nothing. New sessions see the flag too.
# Setting the parameter to its running value clears the flag.
#
# Requires root for chroot. Exits with 0 if the behavior is reproduced, and 1 otherwise.
. "$(dirname "$0")/lib/chroot.sh"
unpack_system

run_as_postgres << 'SCRIPT'
export PATH=/usr/lib/postgresql/17/bin:/usr/bin PGHOST=/home/postgres PGDATA=/home/postgres/data
cd /home/postgres
postgres --version | grep -F 17.12
initdb --auth=trust --no-sync --set=listen_addresses= --set=unix_socket_directories=/home/postgres --set=timezone=GMT --set=log_timezone=GMT > /dev/null
cp data/postgresql.conf original.conf
pg_ctl --log=server.log --silent start
trap 'pg_ctl --mode=immediate --silent stop' EXIT

reload_with() { # LINE: reload the original file with this line appended, and print the flag as a new session sees it
  loaded=$(psql -Atc 'SELECT pg_conf_load_time()')
  { cat original.conf; echo "$1"; } > data/postgresql.conf
  pg_ctl --silent reload
  while [[ $(psql -Atc 'SELECT pg_conf_load_time()') = "$loaded" ]]; do sleep 0.1; done
  psql -Atc "SELECT pending_restart FROM pg_settings WHERE name = 'shared_preload_libraries'"
}
added=$(reload_with "shared_preload_libraries = 'pg_stat_statements'")
removed=$(reload_with '')
running=$(reload_with "shared_preload_libraries = ''")
printf 'Added: %s\nRemoved again: %s\nSet to the running value: %s\n' "$added" "$removed" "$running"
[[ $added$removed$running = ttf ]]
SCRIPT
