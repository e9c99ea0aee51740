#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# After a partition, a Sentinel can demote a newly promoted server immediately, without waiting for the updated configuration.
#
# Valkey 8.1.1 (Debian 13). A Sentinel that finds an unexpected primary normally waits at least 8 s for a newer configuration. It measures that
# time from the last role change that it saw, and reads roles every 10 s. If it loses contact just after a server was demoted, it sees neither
# the demotion nor the next promotion, and does not wait. The server then discards the writes it accepted as primary.
# This script simulates the partition by closing the server's port, and the failover with REPLICAOF NO ONE.
#
# Observed output: "demoted after 10 s" the first time, and "demoted after 1 s" the second. Exits with 1 if that changes.
. "$(dirname "$0")/lib/valkey.sh"
unpack trixie '8.1.1*'
serve trixie 17451 --repl-diskless-sync-delay 0
serve trixie 17452 --replicaof 127.0.0.1 17451 --unixsocket "$folder/socket"
replica() { program trixie valkey-cli -s "$folder/socket" "$@" > /dev/null; }
sentinel trixie 17453 17451
logged 17453 +slave

for round in 1 2; do
  replica CONFIG SET port 0
  replica CLIENT KILL TYPE normal
  replica REPLICAOF NO ONE
  sleep 12
  replica CONFIG SET port 17452
  healed=$SECONDS
  logged 17453 +convert-to-slave $round
  waited[round]=$((SECONDS - healed))
  echo "partition $round: demoted after ${waited[round]} s"
done
[ "${waited[1]}" -ge 8 ] && [ "${waited[2]}" -le 3 ]
