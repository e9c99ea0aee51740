#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A Patroni reload ignores changes to the CA file, and ignores a new certificate if the configuration file has also changed.
#
# Patroni 4.0.7. SIGHUP recreates the REST API's TLS context only if a TLS option has changed, or if the configuration file is unchanged
# and the certificate has a new serial number. A CA added to cafile therefore remains untrusted, and a certificate deployed together
# with another setting is not loaded. Changing keyfile_password, which is ignored for unencrypted keys, works around both problems.
#
# Exits with 0 only if the behavior is reproduced.
set -euo pipefail

work=$(mktemp -d)
trap 'kill "${patroni:-}" 2> /dev/null; wait; rm -rf "$work"' EXIT
cd "$work"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check 'patroni[raft,psycopg3]==4.0.7' 'psycopg[binary]==3.2.9'
venv/bin/patroni --version

certificate() { # NAME: generate a self-signed certificate and key
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj "/CN=$1" -keyout "$1.key" -out "$1.crt" 2> /dev/null
  cat "$1.key" "$1.crt" > "$1.pem"
}
configure() { # TAG PASSWORD: without a bootstrap section the member only waits, so PostgreSQL is not required
  cat > config.yml <<- EOF
	scope: finding
	name: one
	tags: {note: $1}
	raft: {self_addr: 127.0.0.1:17511, data_dir: raft}
	restapi: {listen: 127.0.0.1:17510, certfile: shown.pem, cafile: trusted.crt, verify_client: required, keyfile_password: $2}
	postgresql: {listen: 127.0.0.1:17512, data_dir: data, authentication: {replication: {username: none}}}
	EOF
}
await() { for _try in $(seq 600); do "$@" && return; sleep 0.1; done; cat log >&2; return 1; }
loops() { grep --count 'waiting for leader to bootstrap' log; }
looped() { [[ $(loops) -gt $1 ]]; }
# Wait for two HA loop cycles to ensure that one started after the signal.
reload() { kill -HUP "$patroni"; await looped $(($(loops) + 1)); }
takes() { curl --silent --insecure --output /dev/null --cert "$1.pem" https://127.0.0.1:17510/liveness && echo yes || echo no; }
shown() { openssl s_client -connect 127.0.0.1:17510 -cert old.pem < /dev/null 2> /dev/null | sed -n 's/^subject=CN *= *//p'; }

for name in old new first second; do certificate $name; done
cp first.pem shown.pem
cp old.crt trusted.crt
configure a a
venv/bin/patroni config.yml > log 2>&1 &
patroni=$!
await looped 0
seen="at the start: takes old $(takes old), shows $(shown)"

cat new.crt >> trusted.crt
reload
seen+=$'\n'"cafile changed: takes new $(takes new)"

cp second.pem shown.pem
configure b a
reload
seen+=$'\n'"certificate and a tag changed: shows $(shown)"

configure b b
reload
seen+=$'\n'"keyfile_password changed: takes new $(takes new), shows $(shown)"

echo "$seen"
[[ $seen == "at the start: takes old yes, shows first
cafile changed: takes new no
certificate and a tag changed: shows first
keyfile_password changed: takes new yes, shows second" ]]
