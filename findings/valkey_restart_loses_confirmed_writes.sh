#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Valkey 8.1.1 (Debian trixie) with `appendonly yes` and `appendfsync everysec`. A primary that is killed with SIGKILL and restarted
# immediately, as Debian's systemd unit does, loses writes confirmed by `WAIT 1`. No host or disk failure is involved.
# During an fsync, the server buffers new commands in memory, but still acknowledges and replicates them.
# It restarts before the cluster detects the failure, so it remains primary, and a full sync overwrites the replica's data.
# If you rely on WAIT, fail over to the replica before restarting, or set `appendfsync always`.
. "$(dirname "$0")/lib/valkey.sh"
unpack trixie '8.1.1*'
cli() { program trixie valkey-cli -p "$@"; }

primary=17441 replica=17442
options=(--cluster-enabled yes --appendonly yes --appendfsync everysec --repl-diskless-sync-delay 0)
serve trixie "$replica" "${options[@]}"
serve trixie "$primary" "${options[@]}"
cli "$primary" CLUSTER ADDSLOTSRANGE 0 16383 > /dev/null
cli "$replica" CLUSTER MEET 127.0.0.1 "$primary" > /dev/null
until [ "$(cli "$replica" CLUSTER REPLICATE "$(cli "$primary" CLUSTER MYID)")" = OK ]; do kill -0 "${servers[@]}"; done

whole() {
  until [[ $(cli "$primary" CLUSTER INFO) == *cluster_state:ok* && $(cli "$primary" INFO replication) == *state=online* ]]; do sleep 0.1; done
}

for round in $(seq 1 20); do
  whole
  _become trixie valkey-cli -p "$primary" < <(yes $'INCR counter\nWAIT 1 0') > "$folder/replies" 2> /dev/null &
  writer=$!
  # Keep the disk busy to slow down fsync.
  timeout 4 bash -c "while dd if=/dev/zero of=$folder/busy bs=1M count=64 conv=fsync status=none; do :; done" &
  disk=$!
  # A nonempty buffer between commands indicates that writes are pending in memory.
  timeout 3 bash -c 'cat' < <(_become trixie valkey-cli -p "$primary" -r 1500 -i 0.002 INFO persistence) |
    grep --quiet --extended-regexp 'aof_buffer_length:[0-9]{3}' || true
  kill -KILL "${servers[1]}"
  kill "$writer"
  wait "${servers[1]}" "$writer" "$disk" 2> /dev/null || true
  confirmed=$(paste - - < "$folder/replies" | awk '$2 == 1 { last = $1 } END { print last }')
  unset 'servers[1]'
  serve trixie "$primary" "${options[@]}"
  whole
  kept=$(printf 'READONLY\nGET counter\n' | cli "$replica" | tail -1)
  echo "round $round: confirmed up to $confirmed; afterwards the primary has $(cli "$primary" GET counter), the replica $kept"
  [ "$kept" -ge "$confirmed" ] || exit 0
done
exit 1
