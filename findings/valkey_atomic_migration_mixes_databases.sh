#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Valkey 9.1.2 (Debian forky) with `cluster-databases` above 1. While CLUSTER MIGRATESLOTS moves a slot (as with
# `valkey-cli --cluster-use-atomic-slot-migration`), acknowledged writes to database 0 end up in whichever database was copied last
# to the target node. The migration reports `success`, and clients receive no errors.
# Slots with keys only in database 0 are not affected.
# With multiple databases, migrate slots key by key (MIGRATE) or stop writes first.
. "$(dirname "$0")/lib/valkey.sh"
unpack forky '9.1.2*'
cli() { program forky valkey-cli -p "$@"; }

ports=(17431 17432 17433)
for port in "${ports[@]}"; do
  serve forky "$port" --cluster-enabled yes --cluster-databases 2
done
program forky valkey-cli --cluster create "${ports[@]/#/127.0.0.1:}" --cluster-yes > "$folder/create"
for port in "${ports[@]}"; do
  until [[ $(cli "$port" CLUSTER INFO) == *cluster_state:ok* ]]; do kill -0 "${servers[@]}"; done
done

moved() { # TAG DATABASE...: populate these databases, migrate {TAG}'s slot while writing to database 0, and report the target's contents
  local tag=$1 database port from to='' slot jobs='' right wrong acknowledged writer
  slot=$(cli "${ports[0]}" CLUSTER KEYSLOT "{$tag}")
  for port in "${ports[@]}"; do
    if [[ $(cli "$port" GET "{$tag}") == MOVED* ]]; then to=$port; else from=$port; fi
  done
  for database in "${@:2}"; do
    seq 1 50000 | sed "s/.*/SET {$tag}old& &/" | cli "$from" -n "$database" > "$folder/filled"
  done
  # Keep writing until the slot has moved.
  : > "$folder/replies"
  _become forky valkey-cli -p "$from" < <(seq 1 5000000 | sed "s/.*/SET {$tag}new& &/") > "$folder/replies" 2>&1 &
  writer=$!
  until grep --quiet OK "$folder/replies"; do kill -0 "$writer"; done
  cli "$from" CLUSTER MIGRATESLOTS SLOTSRANGE "$slot" "$slot" NODE "$(cli "$to" CLUSTER MYID)" > /dev/null
  until [[ $jobs == *success* ]]; do
    [[ $jobs != *failed* && $jobs != *cancel* ]]
    jobs=$(cli "$from" CLUSTER GETSLOTMIGRATIONS | grep --after-context=20 "$slot-$slot" || true)
  done
  until grep --quiet MOVED "$folder/replies"; do kill -0 "$writer"; done
  kill "$writer"
  wait "$writer" || true
  acknowledged=$(grep --count '^OK' "$folder/replies")
  right=$(cli "$to" -n 0 --scan --pattern "{$tag}new*" | wc -l)
  wrong=$(cli "$to" -n 1 --scan --pattern "{$tag}new*" | wc -l)
  echo "keys in database ${*:2}: $acknowledged writes to database 0 acknowledged, of them $right in database 0 and $wrong in database 1"
  lost=$((acknowledged - right)) strayed=$wrong
}

moved a 0
[ "$lost" -le 0 ] && [ "$strayed" = 0 ]
moved b 0 1
[ "$lost" -gt 0 ] && [ "$strayed" -gt 0 ]
