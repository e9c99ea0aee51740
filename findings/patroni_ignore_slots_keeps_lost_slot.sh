#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Patroni recreates a permanent logical slot that has lost its WAL, unless the slot is also in ignore_slots. It still creates such a slot.
#
# Patroni 4.1.5 with PostgreSQL 15. After both slots were invalidated, pg_replication_slots showed:
#   ignored lost, plain reserved
#
# Exits with 0 only if the behavior is reproduced.
# shellcheck source=lib/patroni.sh
. "$(dirname "$0")/lib/patroni.sh"

slot='{type: logical, database: postgres, plugin: test_decoding}'
start_patroni 4.1.5 "slots: {plain: $slot, ignored: $slot}, ignore_slots: [{name: ignored}]"
await returns 2 'SELECT count(confirmed_flush_lsn) FROM pg_replication_slots'
for _segment in 1 2 3 4 5; do sql -c "SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()" > /dev/null; done
sql -c CHECKPOINT
await grep "drop replication slot 'plain' with wal_status=lost" log
# Wait for five more HA loop cycles.
sleep 5
seen=$(sql -c "SELECT string_agg(slot_name || ' ' || wal_status, ', ' ORDER BY slot_name) FROM pg_replication_slots")
echo "$seen"
[[ $seen == 'ignored lost, plain reserved' ]]
