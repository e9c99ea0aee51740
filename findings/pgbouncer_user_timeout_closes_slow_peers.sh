#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# PgBouncer's tcp_user_timeout also closes connections to peers that are alive but do not read.
#
# PgBouncer 1.24.1 on Linux. The setting is meant for peers that no longer acknowledge data, but the kernel also counts the time during which
# the peer advertises a zero window (tcp(7)). A COPY fails if the server waits for a lock in the middle of it, and so does a client that pauses
# while it reads a large result. Both succeed without the setting.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
sql -p $server -d postgres -c 'CREATE TABLE numbers (n int PRIMARY KEY, filler text)'
rows="SELECT n, repeat('x', 1000) FROM generate_series(1, 100000) AS n"

is_lock_held() { [[ -n $(sql -p $server -d postgres -c "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'") ]]; }
copy_while_locked() {
  sql -p $server -d postgres -c 'TRUNCATE numbers'
  sql -p $server -d postgres -c 'BEGIN' -c 'INSERT INTO numbers VALUES (1)' -c 'SELECT pg_sleep(12)' -c 'ROLLBACK' > /dev/null &
  local holder=$!
  await is_lock_held
  sql -p $server -d postgres -c "COPY ($rows) TO STDOUT" | sql -p $pool -d postgres -c 'COPY numbers FROM STDIN' > /dev/null 2>&1 || true
  wait $holder
  sql -p $server -d postgres -c 'SELECT count(*) FROM numbers'
}
read_slowly() { { sql -p $pool -d postgres -c "COPY ($rows) TO STDOUT" 2> /dev/null || true; } | { sleep 12 && wc --lines; }; }

start_pgbouncer
written=$(copy_while_locked) read=$(read_slowly)
echo "without a timeout: $written rows written, $read rows read"
[[ $written -eq 100000 && $read -eq 100000 ]]
kill -QUIT "${pids[-1]}"
wait "${pids[-1]}" || true
start_pgbouncer 'tcp_user_timeout = 3000'
written=$(copy_while_locked) read=$(read_slowly)
echo "tcp_user_timeout = 3000: $written rows written, $read rows read"
[[ $written -eq 0 && $read -lt 100000 ]]
