#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# After ALTER TABLE, asyncpg recovers on a direct connection, but not through a pool that has replaced its server connections.
#
# asyncpg 0.32.0 (PyPI), PgBouncer 1.24.1 with max_prepared_statements. asyncpg caches a prepared statement's columns, and prepares it again
# when PostgreSQL raises "cached plan must not change result type" (0A000). After RECONNECT, PgBouncer transparently prepares the statement
# on the new connections, so that error never occurs. asyncpg then rejects every row until the client disconnects:
# ProtocolError, "the number of columns in the result row (2) is different from what was described (1)".
# New client connections and connections with statement_cache_size=0 are not affected.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
start_postgresql
start_pgbouncer
python3 -m pip install --quiet --no-warn-conflicts --disable-pip-version-check --root-user-action=ignore --target "$work/python" asyncpg==0.32.0
sql -p $server -d postgres -c 'CREATE TABLE widened AS SELECT 1 AS id'
PYTHONPATH=$work/python python3 - $server $pool << 'PY'
import asyncio, sys
import asyncpg

server, pool = map(int, sys.argv[1:])


async def connect(port, database="postgres", **options):
    return await asyncpg.connect(host="127.0.0.1", port=port, user="postgres", database=database, **options)


async def read(link):
    """Return the outcomes of three reads."""
    told = []
    for _time in range(3):
        try:
            told.append(len(await link.fetchrow("SELECT * FROM widened")))
        except (asyncpg.PostgresError, asyncpg.InternalClientError) as error:
            told.append(type(error).__name__)
    return told


async def main():
    links = {"own connection": await connect(server), "pool": await connect(pool)}
    links["pool, no cache"] = await connect(pool, statement_cache_size=0)
    before = {name: await read(link) for name, link in links.items()}
    own = await connect(server)
    await own.execute("ALTER TABLE widened ADD COLUMN more int")
    await (await connect(pool, "pgbouncer")).execute("RECONNECT")
    links["pool, connected anew"] = await connect(pool)
    after = {name: await read(link) for name, link in links.items()}
    print(f"before {before}\nafter {after}")
    right = [name for name, told in after.items() if told == [2, 2, 2]]
    sys.exit(0 if right == ["own connection", "pool, no cache", "pool, connected anew"] else 1)


asyncio.run(main())
PY
