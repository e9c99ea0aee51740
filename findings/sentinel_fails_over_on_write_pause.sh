#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Sentinel fails over from a healthy primary whose writes are paused, even though it still responds to PING.
#
# Valkey 8.1.1 (Debian 13). CLIENT PAUSE WRITE also blocks PUBLISH. Sentinel sends announcements and PINGs on the same connection, so
# PINGs queue behind a blocked announcement. A pause for a backup or switchover must therefore be shorter than down-after-milliseconds.
#
# Observed output: "PING during the pause: PONG", then "+switch-master m 127.0.0.1 17461 127.0.0.1 17462". Exits with 1 if that changes.
. "$(dirname "$0")/lib/valkey.sh"
unpack trixie '8.1.1*'
serve trixie 17461 --repl-diskless-sync-delay 0
serve trixie 17462 --replicaof 127.0.0.1 17461
sentinel trixie 17463 17461
logged 17463 +slave
program trixie valkey-cli -p 17461 CLIENT PAUSE 30000 WRITE > /dev/null
logged 17463 +switch-master
reply=$(program trixie valkey-cli -p 17461 PING)
echo "PING during the pause: $reply"
grep --only-matching '+switch-master.*' "$folder/17463.log"
[ "$reply" = PONG ]
