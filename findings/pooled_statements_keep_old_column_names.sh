#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Behind a pooler, drivers that cache a statement's columns silently return values under the wrong names after a migration.
#
# postgres.js 3.4.9 (npm), asyncpg 0.32.0 (PyPI), PgBouncer 1.24.1 with max_prepared_statements. A table (price, stock) loses `price` and gains
# `weight`, so SELECT * returns the same number of columns. On a direct connection, PostgreSQL raises 0A000 and the driver prepares again.
# PgBouncer transparently prepares the statement on each new server connection, so no error occurs. The driver returns the stock as `price`
# and the weight as `stock`. Both drivers work correctly without named statements (prepare: false, statement_cache_size=0).
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
start_pgbouncer
python3 -m pip install --quiet --no-warn-conflicts --disable-pip-version-check --root-user-action=ignore --target "$work/python" asyncpg==0.32.0
npm install --silent --no-audit --no-fund --prefix "$work" postgres@3.4.9

# Each client reads on three connections, signals that it is ready, waits for a line of input, then reads again and prints the results.
cat > "$work/read.mjs" << 'JS'
import { once } from "node:events";
import postgres from "postgres";
const [server, pool] = process.argv.slice(2).map(Number);
const links = [[server, true], [pool, true], [pool, false]].map(([port, prepare]) =>
  postgres({ host: "127.0.0.1", port, user: "postgres", max: 1, prepare }));
const read = async () => (await Promise.all(links.map((sql) => sql`SELECT * FROM goods`))).map(([row]) => row);
console.log(JSON.stringify(await read()));
await once(process.stdin, "data");
console.log(JSON.stringify(await read()));
process.exit(0);
JS
cat > "$work/python/read.py" << 'PY'
import asyncio, json, sys
import asyncpg


async def main(server, pool):
    ways = ((server, 100), (pool, 100), (pool, 0))
    links = [await asyncpg.connect(host="127.0.0.1", port=port, user="postgres", statement_cache_size=size) for port, size in ways]
    for then in (input, str):
        print(json.dumps([dict(await link.fetchrow("SELECT * FROM goods")) for link in links], separators=",:"), flush=True)
        then()


asyncio.run(main(*map(int, sys.argv[1:])))
PY

migrated() { # NAME COMMAND ...
  sql -p $server -d postgres -c 'CREATE TABLE goods AS SELECT 100 AS price, 7 AS stock'
  console RECONNECT
  coproc "${@:2}" $server $pool
  exec {told}<&"${COPROC[0]}"
  read -r -u "$told" _before
  sql -p $server -d postgres -c 'ALTER TABLE goods DROP COLUMN price, ADD COLUMN weight int DEFAULT 3'
  console RECONNECT
  echo >&"${COPROC[1]}"
  read -r -u "$told" after
  sql -p $server -d postgres -c 'DROP TABLE goods'
  echo "$1 on its own connection, on the pool, on the pool without named statements: $after"
  [[ $after = '[{"stock":7,"weight":3},{"price":7,"stock":3},{"stock":7,"weight":3}]' ]]
}
migrated postgres.js node "$work/read.mjs"
migrated asyncpg python3 "$work/python/read.py"
