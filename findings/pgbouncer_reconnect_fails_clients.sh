#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# RECONNECT makes PgBouncer disconnect its clients if the pool is logging in to the server at that moment.
#
# PgBouncer 1.24.1. The manual says that RECONNECT closes each server connection after it is released. One that is still logging in is
# closed immediately and counts as a failed login, although the server is healthy. Until the next login, client queries fail with:
#   FATAL:  server login has been failing, cached error: connect string changed (server_login_retry)
# A busy pool refills after each RECONNECT, so a second one soon afterwards is likely to cause this. Here pre_auth_delay prolongs the login.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
start_pgbouncer 'server_login_retry = 3'
"$bouncer" --version | grep -x 'PgBouncer 1.24.1' > /dev/null
sql -p $server -d postgres -c 'ALTER SYSTEM SET pre_auth_delay = 2' -c 'SELECT pg_reload_conf()' > "$work/answer"
is_logging_in() { console 'SHOW SERVERS' | grep '|new|'; }
reconnect_during_a_login() {
  console RECONNECT
  sql -p $pool -d postgres -c 'SELECT 1' 2>&1 &
  await is_logging_in
  console RECONNECT
}
query_after() { # COMMAND...: connect, run the command, and then send a query
  rm -f "$work/connected"
  { echo "\\! touch $work/connected"; await test -e "$work/connected"; "$@" > /dev/null; echo 'SELECT 1;'; } |
    sql -p $pool -d postgres 2>&1 || true
}

idle=$(query_after console RECONNECT)
busy=$(query_after reconnect_during_a_login)
printf 'after RECONNECT of an idle pool: %s\nafter RECONNECT during a login: %s\n' "$idle" "$busy"
[[ $idle = 1 && $busy = *'cached error: connect string changed'* ]]
