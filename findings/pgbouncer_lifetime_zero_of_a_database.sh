#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# server_lifetime = 0 disables connection reuse as a global PgBouncer setting, but has no effect as a per-database setting.
#
# PgBouncer 1.24.1 (its manual: "If this value is 0, then the connection is to be used only once, then closed"; for a database:
# "Configure the server_lifetime per database. If not set the database will fall back to the instance wide configured value").
# A per-database 0 is treated as unset, so connections are reused. As a workaround, set 0 globally and override it for all other databases.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
databases="once = host=127.0.0.1 port=$server dbname=postgres server_lifetime=0
lasting = host=127.0.0.1 port=$server dbname=postgres server_lifetime=900"
backends() { for _time in 1 2 3; do sql -p $pool -d "$1" -c 'SELECT pg_backend_pid()'; done | sort -u | wc -l; }
start_pgbouncer
line=$(backends once)
echo "0 in the line: three clients got $line connection(s)"
kill -QUIT "${pids[-1]}"
wait "${pids[-1]}" || true
start_pgbouncer 'server_lifetime = 0'
whole=$(backends once) other=$(backends lasting)
echo "0 for the whole: three clients got $whole connection(s); where the line says 900: $other"
[[ $line -eq 1 && $whole -eq 3 && $other -eq 1 ]]
