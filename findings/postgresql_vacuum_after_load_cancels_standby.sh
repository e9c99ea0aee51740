#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# The first VACUUM after a bulk load cancels queries on a standby, although no row was deleted and hot_standby_feedback is on.
#
# PostgreSQL 17.12. CREATE TABLE AS extends a table by more pages than it fills: 8 pages for 1000 integers, where INSERT uses 5.
# VACUUM truncates the empty pages under an exclusive lock, which the standby replays. A transaction there that has read the table gets
#   DETAIL:  User was holding a relation lock for too long.
# The same rows loaded by INSERT, or into a table with vacuum_truncate = off, cause no conflict.
#
# Requires root for chroot. Exits with 0 if the behavior is reproduced, and 1 otherwise.
. "$(dirname "$0")/lib/chroot.sh"
unpack_system sed

run_as_postgres << 'SCRIPT'
export PATH=/usr/lib/postgresql/17/bin:/usr/bin PGHOST=/home/postgres
cd /home/postgres
postgres --version | grep -F 17.12
initdb --pgdata=primary --auth=trust --no-sync --set=listen_addresses= --set=unix_socket_directories=/home/postgres --set=autovacuum=off \
  --set=hot_standby_feedback=on --set=max_standby_streaming_delay=1s \
  --set=timezone=GMT --set=log_timezone=GMT > /dev/null
cp --archive primary standby
touch standby/standby.signal
trap 'for name in primary standby; do pg_ctl --pgdata=$name --mode=immediate --silent stop; done' EXIT
pg_ctl --pgdata=primary --log=primary.log --silent --options='-c synchronous_standby_names=walreceiver' start
pg_ctl --pgdata=standby --log=standby.log --silent --options='-p 5433 -c primary_conninfo=port=5432' start

report() { # TABLE STATEMENT: load 1000 rows, and vacuum the table while the standby reads it
  psql -Atq -c 'SET synchronous_commit = remote_apply' -c "$2 SELECT generate_series(1, 1000)" \
    -c "SELECT pg_relation_size('$1') / 8192 || ' pages'"
  psql -Atq -p 5433 -c "BEGIN; LOCK $1 IN ACCESS SHARE MODE" -c "\\! psql -qc 'VACUUM $1'" -c "SELECT 'finished' FROM pg_sleep(4)" 2>&1 || true
}
bulk=$(report bulk 'CREATE TABLE bulk AS')
inserted=$(report inserted 'CREATE TABLE inserted (id int); INSERT INTO inserted')
kept=$(report kept 'CREATE TABLE kept WITH (vacuum_truncate = off) AS')
printf 'CREATE TABLE AS: %s\nINSERT: %s\nvacuum_truncate = off: %s\n' "$bulk" "$inserted" "$kept"
[[ $bulk = '8 pages'*'relation lock for too long'* && $inserted = '5 pages'?finished && $kept = '8 pages'?finished ]]
SCRIPT
