#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# While Patroni waits for PostgreSQL to shut down, its REST API accepts connections but does not respond.
#
# After SIGTERM, Patroni 4.0.7 stops serving requests before it stops PostgreSQL, and leaves the listening socket open until it exits.
# A health check therefore gets neither status 503 nor a refused connection, and has to wait for its timeout.
# Meanwhile, PostgreSQL rejects logins with "the database system is shutting down".
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/patroni.sh"
start_patroni 4.0.7 'ttl: 30'
check() { curl --silent --noproxy '*' --max-time 3 --output /dev/null --write-out '%{http_code} %{exitcode}' http://127.0.0.1:17510/primary || true; }
before=$(check)
# A shutdown waits for the last checkpoint. Pausing the checkpointer stands in for a long one.
checkpointer=$(sql -c "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
kill -STOP "$checkpointer"
kill "$patroni"
sleep 5
during=$(check)
kill -CONT "$checkpointer"
wait "$patroni" || true
after=$(check)
echo "HTTP status and curl's exit code (28 is a timeout, 7 a refusal): before: $before; during: $during; after: $after"
[[ $before == '200 0' && $during == '000 28' && $after == '000 7' ]]
