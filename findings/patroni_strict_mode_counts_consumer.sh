#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# In strict synchronous mode without a replica, Patroni lets a logical consumer confirm commits, because it waits for the standby `*`.
#
# Patroni 4.0.7 with PostgreSQL 15. With one member and pg_recvlogical, a commit returned, and pg_stat_replication showed:
#   pg_recvlogical|sync
#
# Exits with 0 only if the behavior is reproduced.
# shellcheck source=lib/patroni.sh
. "$(dirname "$0")/lib/patroni.sh"

start_patroni 4.0.7 'synchronous_mode: true, synchronous_mode_strict: true, slots: {feed: {database: postgres, plugin: test_decoding}}'
await returns '*' 'SHOW synchronous_standby_names'
await returns 1 'SELECT count(confirmed_flush_lsn) FROM pg_replication_slots'
"$programs/pg_recvlogical" -h 127.0.0.1 -U postgres -d postgres --slot=feed --start --no-loop -s 1 -F 1 --file=changes 2> /dev/null &
timeout 30 "$programs/psql" -X -h 127.0.0.1 -U postgres -c 'CREATE TABLE confirmed ()'
seen=$(sql -c 'SELECT application_name, sync_state FROM pg_stat_replication')
echo "$seen"
[[ $seen == 'pg_recvlogical|sync' ]]
