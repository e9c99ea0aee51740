# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Runs one Patroni member in a temporary directory, using PostgreSQL from pool.sh. Source this file and call start_patroni.
# shellcheck source=pool.sh
. "$(dirname "${BASH_SOURCE[0]}")/pool.sh"
export PGPORT=$server PGDATABASE=postgres LD_LIBRARY_PATH=$libraries
trap 'kill "${patroni:-}" || true; finish' EXIT

returns() { [[ $(sql -c "$2") == "$1" ]]; }

# start_patroni VERSION SETTINGS: SETTINGS are entries of the dynamic configuration, in YAML's flow style.
start_patroni() {
  cd "$work" || exit
  /usr/bin/python3 -m venv venv
  venv/bin/pip install --quiet --disable-pip-version-check "patroni[raft,psycopg3]==$1" 'psycopg[binary]==3.2.9'
  cat > config.yml <<- EOF
	scope: finding
	name: one
	raft: {self_addr: 127.0.0.1:17511, data_dir: raft}
	restapi: {listen: 127.0.0.1:17510}
	bootstrap:
	  dcs: {loop_wait: 1, postgresql: {parameters: {wal_level: logical, wal_keep_size: 16MB, max_slot_wal_keep_size: 16MB}}, $2}
	postgresql:
	  listen: 127.0.0.1:$server
	  bin_dir: $programs
	  data_dir: $work/data
	  pgpass: $work/pgpass
	  parameters: {unix_socket_directories: $work}
	  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
	EOF
  "${nobody[@]}" HOME="$work" venv/bin/patroni config.yml > log 2>&1 &
  patroni=$!
  await grep 'the leader with the lock' log || { cat log; exit 1; }
  sql -c 'SHOW server_version'
}
