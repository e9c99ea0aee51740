# SPDX-License-Identifier: Apache-2.0
"""Benchmark the imports against the engines' own tools, on the same servers and in the same run.

    tests/bench/imports.py valkey [--keys 1000000]
    tests/bench/imports.py postgresql [--mib 3072]

All servers run on the loopback interface. Each mode prints a Markdown table.
"""

from __future__ import annotations

import argparse
import itertools
import re
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Any

import psycopg
from support.servers import postgresql_import, valkey_import
from support.servers.postgresql import PASSWORD, USER, PostgresqlServer
from support.servers.run_module import run_module
from support.servers.valkey_servers import ValkeyServers

LIMIT = 3600.0
TABLES = 4
# With its indexes, a row takes about this many bytes.
ROW_BYTES = 265
TABLE = """
CREATE TABLE {name} (id bigint NOT NULL, customer int, at timestamptz, price numeric, code text, details jsonb);
INSERT INTO {name} SELECT g, abs(hashint8(g) % 100000), '2026-01-01'::timestamptz + g * interval '1 s', g % 10000 / 100.0, md5(g::text),
  jsonb_build_object('state', 'shipped', 'note', md5(g::text)) FROM generate_series(1, {rows}::bigint) g;
ALTER TABLE {name} ADD PRIMARY KEY (id);
CREATE INDEX ON {name} (customer);
CREATE INDEX ON {name} (code);
"""
SETTINGS = ("shared_buffers = 1GB", "maintenance_work_mem = 256MB", "max_wal_size = 8GB")


def measure(action: Callable[[], object]) -> float:
    """Return the seconds that an action takes."""
    begin = time.monotonic()
    action()
    return time.monotonic() - begin


def print_table(seconds: dict[str, float]) -> None:
    """Print each time and its ratio to the first."""
    print("| Method | Seconds | Ratio |\n|---|---|---|")
    for name, value in seconds.items():
        print(f"| {name} | {value:.1f} | {value / next(iter(seconds.values())):.2f} |", flush=True)


def benchmark_valkey(keys: int) -> None:
    """Import strings of 100 bytes from Redis 7.0, whose payloads valkey-cli can move, into three shards."""
    standalone = {"maxmemory": "0", "cluster-enabled": "no"}
    with (
        ValkeyServers("redis-7.0", 1, settings=standalone) as source,
        ValkeyServers("8.1", 3, settings={"maxmemory": "0"}) as target,
        tempfile.TemporaryDirectory() as directory,
    ):
        valkey_import.form_cluster(target)
        valkey_import.fill_strings(valkey_import.Keyspace.connect(source), keys)
        origin, seed = (f"127.0.0.1:{servers.ports[0]}" for servers in (source, target))
        command = [
            str(target.programs / "valkey-cli"),
            "--cluster",
            "import",
            seed,
            "--cluster-from",
            origin,
            "--cluster-copy",
        ]
        seconds = {
            "`valkey-cli --cluster import`": measure(
                partial(subprocess.run, command, check=True, stdout=subprocess.DEVNULL)
            )
        }
        assert sum(map(int, target.all("DBSIZE").values())) == keys
        target.all("FLUSHALL")
        arguments = {"nodes": [seed], "source": f"redis://{origin}", "directory": f"{directory}/import"}
        for action, name in (("copy", "Check, copy and verify"), ("cutover", "Cutover")):
            seconds[name] = measure(
                partial(run_module, "_valkey_import", {**arguments, "action": action}, timeout=LIMIT)
            )
        assert sum(map(int, target.all("DBSIZE").values())) == keys
    print_table(seconds)


def benchmark_postgresql(mib: int) -> None:
    """Import four tables with three indexes each from PostgreSQL 15 into 17, then cut over while a client updates random rows."""
    with (
        postgresql_import.run_server(15, "127.0.0.1", "wal_level = logical", *SETTINGS) as source,
        postgresql_import.run_server(17, "127.0.0.1", *SETTINGS) as target,
    ):
        for statement in postgresql_import.SOURCE_ROLES:
            source.query(statement)
        for statement in (f"CREATE ROLE {USER} SUPERUSER LOGIN", "CREATE ROLE legacy LOGIN"):
            target.query(statement)
        rows = (mib << 20) // ROW_BYTES // TABLES
        with postgresql_import.connect(source, user="legacy") as connection:
            for number in range(TABLES):
                connection.execute(TABLE.format(name=f"orders_{number}", rows=rows).encode())
            connection.execute("VACUUM ANALYZE")
        print(f"Source: {source.query('''SELECT pg_size_pretty(pg_database_size('shop'))''')}", flush=True)
        url, programs = f"postgresql://legacy:{PASSWORD}@127.0.0.1:{source.port}/shop", target.programs.directory
        into, dump = f"-h {target.directory} -p {target.port} -U postgres -d shop", target.directory.parent / "dump"
        arguments: dict[str, Any] = {"source": url, "bin_dir": str(programs), "port": target.port, "user": USER}
        arguments |= dict.fromkeys(("data_dir", "socket_dir"), str(target.directory))
        shell = partial(subprocess.run, shell=True, check=True, stdout=subprocess.DEVNULL)
        parallel = (
            f"{programs}/pg_dump -Fd -Z0 -j2 -f {dump} {url} && {programs}/pg_restore -j2 {into} {dump} && rm -r {dump}"
        )
        methods = {
            "`pg_dump \\| psql`": partial(
                shell, f"{programs}/pg_dump {url} | {programs}/psql -Xq -v ON_ERROR_STOP=1 {into}"
            ),
            "`pg_dump -j2`, then `pg_restore -j2`": partial(shell, parallel),
            "Check, copy, build indexes and analyze": partial(
                run_module, "_postgresql_import", arguments, timeout=LIMIT
            ),
        }
        seconds = {}
        for name, method in methods.items():
            for statement in ("DROP DATABASE IF EXISTS shop", "CREATE DATABASE shop OWNER legacy", "CHECKPOINT"):
                target.query(statement)
            source.query("CHECKPOINT")
            seconds[name] = measure(method)
            assert target.query("SELECT max(pg_database_size(oid)) FROM pg_database") > 0.8 * (mib << 20)
        print_table(seconds)
        measure_cutover(
            source,
            target,
            rows,
            partial(run_module, "_postgresql_import", {**arguments, "action": "cutover"}, timeout=LIMIT),
        )


def measure_cutover(
    source: PostgresqlServer, target: PostgresqlServer, rows: int, cut_over: Callable[[], dict[str, Any]]
) -> None:
    """Print the longest wait of a client that moves to the target by itself, before the cutover and across it."""
    writes: list[tuple[float, PostgresqlServer]] = []
    update = "UPDATE orders_{} SET price = price + 1 WHERE id = {}"

    def write() -> None:
        while not (writes and writes[-1][1] is target):
            for server in (source, target):
                try:
                    with postgresql_import.connect(server, user="legacy") as connection:
                        while not (writes and writes[-1][1] is target):
                            connection.execute(update.format(len(writes) % TABLES, len(writes) * 7919 % rows).encode())
                            writes.append((time.monotonic(), server))
                            time.sleep(0.005)
                except psycopg.Error:
                    time.sleep(0.01)

    client = threading.Thread(target=write, daemon=True)
    client.start()
    begin, summary = time.monotonic(), cut_over()["summary"]
    client.join(10)
    *before, across = (later[0] - earlier[0] for earlier, later in itertools.pairwise(writes))
    print(
        f"Cutover: {time.monotonic() - begin:.0f} s in total, {len(writes)} writes. {re.findall('Writes were .*? s', summary)[0]}."
    )
    print(f"The client waited {across:.2f} s for the target, and at most {max(before):.2f} s during the comparison.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("engine", choices=["postgresql", "valkey"])
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--mib", type=int, default=3072)
    options = parser.parse_args()
    if options.engine == "valkey":
        benchmark_valkey(options.keys)
    else:
        benchmark_postgresql(options.mib)
