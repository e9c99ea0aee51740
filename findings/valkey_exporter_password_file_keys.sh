#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A redis_exporter password file that works on one Debian release fails on the next.
#
# prometheus-redis-exporter 1.45.0 (Debian 12) and 1.69.0 (Debian 13) with -redis.user and -redis.password-file, Valkey 8.1.1.
# The file maps addresses to passwords. 1.45 looks up redis://HOST:PORT, and 1.69 looks up redis://USER@HOST:PORT. With the wrong key,
# scrapes succeed, but the exporter reports redis_up 0 and logs NOAUTH. A file with both keys works with both versions.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/valkey.sh"
port=17391
unpack trixie '8.1.1*' 'prometheus-redis-exporter=1.69.0*'
fetch bookworm 'prometheus-redis-exporter=1.45.0*'
serve trixie $port
program trixie valkey-cli -p $port ACL SETUSER monitor on '>harmless' +@all > /dev/null
program trixie valkey-cli -p $port ACL SETUSER default off > /dev/null

up() { # SUITE KEY: print the server status reported by the exporter
  local listen=127.0.0.1:$((port + ${#servers[@]}))
  printf '{"%s": "harmless"}' "$2" > "$folder/passwords.json"
  _become "$1" prometheus-redis-exporter "-web.listen-address=$listen" "-redis.addr=redis://127.0.0.1:$port" -redis.user=monitor \
    "-redis.password-file=$folder/passwords.json" 2> /dev/null &
  servers+=($!)
  seen+=$(curl --silent --retry 20 --retry-connrefused --retry-delay 1 "http://$listen/metrics" | sed -n 's/^redis_up //p')
  echo "$1, key $2: redis_up ${seen: -1}"
}

seen=
for suite in bookworm trixie; do
  up $suite "redis://127.0.0.1:$port"
  up $suite "redis://monitor@127.0.0.1:$port"
done
[ "$seen" = 1001 ]
