#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Valkey 8.1 can replicate from a 9.1 primary, but hash fields with a TTL never expire after the replica is promoted.
#
# Valkey 9.1.2 (Debian forky) and 8.1.1 (trixie). The primary uses RDB version 11 for the older replica, so a full sync succeeds.
# HEXPIRE, new in 9.0, is replicated as HPEXPIREAT, which 8.1 rejects. The replica loses the TTL, but the replication link stays up.
# The primary still propagates the deletion on expiry, but nothing deletes the field after a promotion. Full syncs fail while such a field
# exists: "Can't store key (db 0) in RDB version 11". Files saved by 9.1 use RDB version 80, which 8.1 cannot load.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/valkey.sh"
unpack forky '9.1.2*'
unpack trixie '8.1.1*'
serve forky 17441 --repl-diskless-sync-delay 0
serve trixie 17442 --repl-diskless-sync-delay 0
primary() { program forky valkey-cli -p 17441 "$@"; }
replica() { program trixie valkey-cli -p 17442 "$@"; }
follow() {
  replica REPLICAOF 127.0.0.1 17441 > /dev/null
  until grep --quiet "$1" "$folder"/1744[12]/log; do kill -0 "${servers[@]}"; done
}

primary HSET hash short 1 long 2 > /dev/null
follow 'PRIMARY <-> REPLICA sync: Finished with success'
echo "a full copy: $(replica HLEN hash) fields"
[ "$(replica HLEN hash)" = 2 ]

primary HPEXPIRE hash 1500 FIELDS 1 short > /dev/null
until grep --quiet "unknown command 'HPEXPIREAT'" "$folder/17442/log"; do kill -0 "${servers[@]}"; done
link=$(replica INFO replication | tr -d '\r' | grep '^master_link_status')
replica REPLICAOF NO ONE > /dev/null
until [ "$(primary HEXISTS hash short)" = 0 ]; do kill -0 "${servers[@]}"; done
echo "after the field has expired: on the primary $(primary HLEN hash), on the replica that leads $(replica HLEN hash); before that $link"
[ "$(primary HLEN hash)/$(replica HLEN hash)/$link" = 1/2/master_link_status:up ]

primary HEXPIRE hash 1000 FIELDS 1 long > /dev/null
replica FLUSHALL > /dev/null
follow "Can't store key"
echo "another full copy: $(grep --max-count=1 --only-matching "Can't store key.*" "$folder/17441/log")"
