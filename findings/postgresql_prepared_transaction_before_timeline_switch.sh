#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Recovery fails with a complete archive if a prepared transaction is open at the target, in the segment of a later promotion.
#
# PostgreSQL 17.12. With the default recovery_target_timeline, the server replays that segment from the new timeline's file. It stops at
# the target, which is still on the old timeline, and looks for the PREPARE record in the old timeline's file:
#   FATAL:  requested WAL segment pg_wal/000000010000000000000003 has already been removed
# The same target is reached without a prepared transaction, or if pg_wal has the new timeline's file under the old name too.
#
# Requires root for chroot. Exits with 0 if the behavior is reproduced, and 1 otherwise.
. "$(dirname "$0")/lib/chroot.sh"
unpack_system sed

run_as_postgres << 'SCRIPT'
export PATH=/usr/lib/postgresql/17/bin:/usr/bin PGHOST=/home/postgres
cd /home/postgres
postgres --version | grep -F 17.12
mkdir archive
initdb --pgdata=primary --auth=trust --no-sync --set=listen_addresses= --set=unix_socket_directories=/home/postgres --set=timezone=GMT \
  --set=log_timezone=GMT --set=max_prepared_transactions=1 --set=hot_standby=off --set=archive_command='cp %p /home/postgres/archive/%f' > /dev/null
trap 'for name in */postmaster.pid; do [[ ! -e $name ]] || pg_ctl --pgdata="${name%/*}" --mode=immediate --silent stop; done' EXIT
pg_ctl --pgdata=primary --log=primary.log --silent --options='-c archive_mode=on -c hot_standby=on' start
pg_basebackup --pgdata=backup --checkpoint=fast --wal-method=none --no-sync
psql -Atq -c "BEGIN; CREATE TABLE pending (); PREPARE TRANSACTION 'one'" -c "SELECT FROM pg_create_restore_point('open')" \
  -c "COMMIT PREPARED 'one'" -c "SELECT FROM pg_create_restore_point('committed')" -c 'CREATE TABLE flushed ()'
# A clean shutdown would end the segment.
touch primary/standby.signal
pg_ctl --pgdata=primary --log=primary.log --silent --mode=immediate restart
pg_ctl --pgdata=primary --silent promote
segment=$(psql -Atqc 'SELECT pg_walfile_name(pg_current_wal_lsn())')
pg_ctl --pgdata=primary --silent stop

recover() { # NAME TARGET [FILE]: print the outcome of a recovery. FILE is a name in pg_wal for the new timeline's first segment.
  cp --archive backup "$1"
  touch "$1/recovery.signal"
  [[ $# -lt 3 ]] || cp "archive/$segment" "$1/pg_wal/$3"
  postgres -D "$1" -c restore_command='cp /home/postgres/archive/%f %p' -c recovery_target_name="$2" -c recovery_target_action=promote 2> "$1.log" &
  until grep --only-matching --max-count=1 -E 'FATAL: .*|ready to accept connections' "$1.log"; do sleep 0.1; done
  [[ ! -e $1/postmaster.pid ]] || kill -QUIT $! 2> /dev/null || true
  wait
}
open=$(recover open open)
committed=$(recover committed committed)
copied=$(recover copied open "00000001${segment:8}")
printf 'Open at the target: %s\nCommitted before it: %s\nOpen, with the copy: %s\n' "$open" "$committed" "$copied"
[[ $open = *"pg_wal/00000001${segment:8} has already been removed" && $committed = ready* && $copied = ready* ]]
SCRIPT
