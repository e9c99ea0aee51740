#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A paused database with no clients disappears from PgBouncer's SHOW DATABASES if it only matches "*", but remains paused.
#
# PgBouncer 1.24.1. PAUSE closes the last connections, which turns the database into an idle auto-database. SHOW DATABASES omits these,
# so a check for paused databases (for example, after an interrupted switchover) finds nothing, and the next client blocks.
# RESUME with the database name still works. A database with an explicit entry in [databases] remains listed.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
databases="declared = host=127.0.0.1 port=$server dbname=postgres"
start_pgbouncer
sql -p $pool -d declared -c 'SELECT 1' > "$work/first"
console 'PAUSE postgres'
console 'PAUSE declared'
listed=$(console 'SHOW DATABASES' | cut -d'|' -f1,16)
echo "listed (name, paused): ${listed//$'\n'/ }"
if PGCONNECT_TIMEOUT=3 timeout 5 env LD_LIBRARY_PATH="$libraries" "$programs/psql" -XAtq -h 127.0.0.1 -U postgres -p $pool -d postgres -c 'SELECT 1' \
  > "$work/waited" 2>&1; then
  waits=no
else
  waits=yes
fi
echo "a client of postgres waits: $waits"
console 'RESUME postgres'
sql -p $pool -d postgres -c 'SELECT 1' > "$work/last"
[[ $waits == yes && $listed == *"declared|1"* && $listed != *"postgres|"* ]]
