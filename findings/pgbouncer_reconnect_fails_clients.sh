#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# RECONNECT makes PgBouncer disconnect its clients if the pool is logging in to the server at that moment.
#
# PgBouncer 1.24.1. The manual says that RECONNECT closes each server connection after it is released. One that is still logging in is
# closed immediately and counts as a failed login, although the server is healthy. Until the next login, client queries fail with:
#   FATAL:  server login has been failing, cached error: connect string changed (server_login_retry)
# A busy pool refills after each RECONNECT, so a second one soon afterwards is likely to cause this. Here pre_auth_delay prolongs the login.
# RELOAD has the same effect if the content of server_tls_ca_file has changed, and none if it has not.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
replace_ca() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout /dev/null -out "$work/ca.crt" 2> "$work/answer"
  chmod 0644 "$work/ca.crt"
}
replace_ca
start_pgbouncer 'server_login_retry = 3' 'server_tls_sslmode = prefer' "server_tls_ca_file = $work/ca.crt"
"$bouncer" --version | grep -x 'PgBouncer 1.24.1' > /dev/null
sql -p $server -d postgres -c 'ALTER SYSTEM SET pre_auth_delay = 2' -c 'SELECT pg_reload_conf()' > "$work/answer"
is_logging_in() { console 'SHOW SERVERS' | grep '|new|'; }
during_a_login() { # COMMAND: send an admin command while the pool is logging in
  console RECONNECT
  sql -p $pool -d postgres -c 'SELECT 1' 2>&1 &
  await is_logging_in
  console "$1"
}
query_after() { # COMMAND...: connect, run the command, and then send a query
  rm -f "$work/connected"
  { echo "\\! touch $work/connected"; await test -e "$work/connected"; "$@" > /dev/null; echo 'SELECT 1;'; } |
    sql -p $pool -d postgres 2>&1 || true
}

idle=$(query_after console RECONNECT)
reloaded=$(query_after during_a_login RELOAD)
busy=$(query_after during_a_login RECONNECT)
await sql -p $pool -d postgres -c 'SELECT 1'
replace_ca
rotated=$(query_after during_a_login RELOAD)
printf '%s: %s\n' 'RECONNECT of an idle pool' "$idle" 'RECONNECT during a login' "$busy" \
  'RELOAD during a login' "$reloaded" 'RELOAD with a new CA during a login' "$rotated"
error='cached error: connect string changed'
[[ $idle = 1 && $reloaded = 1 && $busy = *"$error"* && $rotated = *"$error"* ]]
