#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# By default, PostgreSQL JIT-compiles the query that pg_rewind uses to list the source files. Compilation takes much longer than
# the query itself.
#
# PostgreSQL 17.12 (Debian 13, built with LLVM) on an empty cluster. The source server logged these durations:
#   jit=off: 14 ms, jit=on: 801 ms
#
# Requires root. Exits with 0 if the query takes at least five times as long with jit=on as with jit=off.
. "$(dirname "$0")/lib/chroot.sh"
unpack_system sed

run_as_postgres << 'SCRIPT'
export PATH=/usr/lib/postgresql/17/bin:/usr/bin PGHOST=/home/postgres
cd /home/postgres
postgres --version | grep -F 17.12
initdb --pgdata=source --auth=trust --data-checksums --no-sync --set=listen_addresses= --set=unix_socket_directories=/home/postgres \
  --set=log_min_duration_statement=0 --set=wal_keep_size=64 --set=timezone=GMT --set=log_timezone=GMT > /dev/null
cp --archive source target
# The target continues on the first timeline, and the source starts a second one.
pg_ctl --pgdata=target --log=target.log --silent start
psql --quiet --command='CREATE TABLE diverged ()'
pg_ctl --pgdata=target --silent stop
touch source/standby.signal
pg_ctl --pgdata=source --log=log --silent start
trap 'pg_ctl --pgdata=source --mode=immediate --silent stop' EXIT
pg_ctl --pgdata=source --silent promote
psql --quiet --command=CHECKPOINT

milliseconds() {
  PGOPTIONS="-c jit=$1" pg_rewind --dry-run --target-pgdata=target --source-server=dbname=postgres >&2
  grep 'WITH RECURSIVE files' log | tail --lines=1 | sed -E 's/.*duration: ([0-9]+).*/\1/'
}
off=$(milliseconds off) on=$(milliseconds on)
echo "jit=off: $off ms, jit=on: $on ms"
((on >= 5 * off))
SCRIPT
