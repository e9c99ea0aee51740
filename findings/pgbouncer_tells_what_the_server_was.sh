#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# PgBouncer caches the server parameters from a pool's first login and reports them to new clients until RECONNECT, even if they are stale.
#
# PgBouncer 1.24.1. At login, the server reports parameters such as server_version, in_hot_standby and default_transaction_read_only.
# Drivers use them to choose queries, and libpq uses them to evaluate target_session_attrs. The cache survives PAUSE, a server restart
# and RESUME, even though every connection is replaced. After an upgrade from PostgreSQL 15 to 17, clients received version 15.20 for the
# lifetime of the pool. This script switches the server to read-only sessions instead.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
start_pgbouncer
finds() { # PORT: check whether libpq considers the server read-only
  if sql -p "$1" -d "dbname=postgres target_session_attrs=read-only" -c 'SELECT 1' > "$work/answer" 2>&1; then echo yes; else echo no; fi
}
before=$(finds $server)/$(finds $pool)
console PAUSE
sql -p $server -d postgres -c 'ALTER SYSTEM SET default_transaction_read_only = on' -c 'SELECT pg_reload_conf()' > "$work/answer"
await test "$(finds $server)" = yes
console RESUME
query=$(sql -p $pool -d postgres -c 'SHOW default_transaction_read_only')
paused=$(finds $server)/$(finds $pool)
console RECONNECT
await sql -p $pool -d postgres -c 'SELECT 1'
renewed=$(finds $server)/$(finds $pool)
echo "server/pool is one for reading: before $before; after PAUSE, change, RESUME $paused, while a query answers $query; after RECONNECT $renewed"
[[ $before/$paused/$renewed = no/no/yes/no/yes/yes && $query = on ]]
