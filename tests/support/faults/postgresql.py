# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL workload clients and server probes, which record their results until `over` is set."""

from __future__ import annotations

import asyncio
import select
import subprocess
import threading
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import psycopg
from ansible_collections.holdfast.persistence.plugins.module_utils.failover_drill.workload import LIBPQ_TIMEOUTS

from support.faults.history import History, Operation, Outcome, Probe
from support.faults.targets import PSQL, FaultTargets, Machine

ACCOUNTS = 8
BALANCE = 100
# List keys rotate over time, so that lists stay short and clients contend for the same ones.
EPOCH = 20.0
KEYS = 4
PAUSE = 0.03
# Long enough to outlast a failover, so that a blocked client counts as downtime rather than as an error.
TIMEOUT = 60.0
PROBE_PAUSE = 0.1
PROBE_TIMEOUT = 2.0
# While a server is down, waiting for its socket costs much less than one `docker exec` after another.
SESSION = f"for _try in $(seq 15); do [ -S /var/run/postgresql/.s.PGSQL.5432 ] && break; sleep 0.1; done; exec {PSQL}"

# SQLSTATEs that rule out a commit: 25006 read-only transaction, 40P01 deadlock, 53100 disk full, 53300 too many connections.
# They still count as client errors, and 25006 on a read-write route is a violation (see checker.check_read_only).
NOT_DONE = ("25006", "40P01", "53100", "53300")

PROBE = (
    "select not pg_is_in_recovery() and current_setting('transaction_read_only') = 'off', timeline_id"
    " from pg_control_checkpoint();\n"
)

TABLES = f"""
drop table if exists fault_set, fault_bank, fault_list, fault_register;
create table fault_set (client text, number int, primary key (client, number));
create table fault_bank (account int primary key, balance int not null);
create table fault_list (key text primary key, items int[] not null);
create table fault_register (key text primary key, items int[] not null);
insert into fault_bank select n, {BALANCE} from generate_series(1, {ACCOUNTS}) n;
"""


@dataclass(frozen=True)
class Route:
    """A connection path, with its name in the history and its connection parameters."""

    name: str
    options: dict[str, Any]


def list_routes(lab: FaultTargets) -> dict[str, Route]:
    """Return the routes: PgBouncer at the virtual IP, and HAProxy on all load balancers through a multi-host libpq connection."""
    words = lab.environment
    common = {
        "user": words["PGUSER"],
        "password": words["PGPASSWORD"],
        "sslmode": "verify-full",
        "sslrootcert": words["PGSSLROOTCERT"],
        "sslcert": words["PGSSLCERT"],
        "sslkey": words["PGSSLKEY"],
        **LIBPQ_TIMEOUTS,
        "autocommit": True,
        "prepare_threshold": 5,
    }
    database = words["PGDATABASE"]
    pool = {**common, "host": words["PGHOST"], "port": words["PGPORT"]}
    balancers = ",".join(machine.address for machine in lab.machines.values())
    return {
        "pool": Route("pool", {**pool, "dbname": database}),
        "read-only pool": Route("read-only pool", {**pool, "dbname": f"{database}_ro"}),
        "balancers": Route("balancers", {**common, "host": balancers, "port": 5000, "dbname": database}),
    }


class Client:
    """A single-connection client that reconnects automatically."""

    def __init__(self, name: str, workload: str, route: Route, history: History, over: asyncio.Event) -> None:
        self.name = name
        self.workload = workload
        self.route = route
        self._history = history
        self._over = over
        self._connection: psycopg.AsyncConnection[Any] | None = None

    async def loop(self, turn: Callable[[int], Awaitable[None]]) -> None:
        """Call `turn` with 1, 2, … until `over` is set."""
        number = 0
        while not self._over.is_set():
            number += 1
            await turn(number)
            await asyncio.sleep(PAUSE)
        await self._drop()

    async def do(self, kind: str, key: str, value: Any, work: Callable[[Any], Awaitable[Any]]) -> None:
        """Call `work` with a connection and record the outcome."""
        start = time.monotonic()
        seen, problem, state = None, "", ""
        outcome = Outcome.FAILED
        try:
            if self._connection is None:
                self._connection = await asyncio.wait_for(
                    psycopg.AsyncConnection.connect(**self.route.options), TIMEOUT
                )
            outcome = Outcome.UNKNOWN
            seen = await asyncio.wait_for(work(self._connection), TIMEOUT)
            outcome = Outcome.ACKNOWLEDGED
        except psycopg.errors.SerializationFailure as error:
            # Expected under serializable isolation. The transaction was rolled back, and the connection is still usable.
            outcome, state = Outcome.FAILED, error.sqlstate or ""
        except (psycopg.Error, OSError, TimeoutError) as error:
            problem = f"{type(error).__name__}: {error}".strip()
            state = getattr(error, "sqlstate", None) or ""
            if state in NOT_DONE:
                outcome = Outcome.FAILED
            await self._drop()
            await asyncio.sleep(0.1)
        words = (self.name, self.workload, self.route.name, kind, key, value)
        self._history.operations.append(Operation(*words, start, time.monotonic(), outcome, seen, problem, state=state))

    async def _drop(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            await connection.close()


async def add_to_set(client: Client) -> None:
    """Add numbers to the client's part of the set."""

    async def turn(number: int) -> None:
        async def work(connection: Any) -> str:
            cursor = await connection.execute(
                "insert into fault_set values (%s, %s) returning host(inet_server_addr())", (client.name, number)
            )
            return (await cursor.fetchone())[0]  # type: ignore[no-any-return]

        await client.do("write", client.name, (client.name, number), work)

    await client.loop(turn)


async def read_set(client: Client) -> None:
    """Read the highest number of each client."""

    async def work(connection: Any) -> dict[str, int]:
        cursor = await connection.execute("select client, max(number) from fault_set group by client")
        return dict(await cursor.fetchall())

    await client.loop(lambda _number: client.do("read", "", None, work))


async def transfer_money(client: Client) -> None:
    """Transfer money between accounts, preserving the total."""

    async def turn(number: int) -> None:
        one, two = number % ACCOUNTS + 1, (number * 3 + 1) % ACCOUNTS + 1

        async def work(connection: Any) -> None:
            async with connection.transaction():
                # Update the accounts in order to avoid deadlocks.
                for account, amount in sorted([(one, -1), (two, 1)]):
                    await connection.execute(
                        "update fault_bank set balance = balance + %s where account = %s", (amount, account)
                    )

        await client.do("write", "bank", number, work)

    await client.loop(turn)


async def read_total(client: Client) -> None:
    """Read the sum of all accounts."""

    async def work(connection: Any) -> int:
        cursor = await connection.execute("select sum(balance)::int from fault_bank")
        return (await cursor.fetchone())[0]  # type: ignore[no-any-return]

    await client.loop(lambda _number: client.do("read", "bank", None, work))


def choose_shared_key(number: int) -> str:
    """Return a key shared by all clients during the current epoch."""
    return f"{int(time.monotonic() / EPOCH)}.{number % KEYS}"


async def append_to_lists(client: Client, first: int) -> None:
    """Append unique values to shared lists and record the resulting lists."""

    async def turn(number: int) -> None:
        key, value = choose_shared_key(number), first + number

        async def work(connection: Any) -> list[int]:
            cursor = await connection.execute(
                "insert into fault_list as l values (%s, array[%s::int]) on conflict (key)"
                " do update set items = l.items || excluded.items returning items",
                (key, value),
            )
            return (await cursor.fetchone())[0]  # type: ignore[no-any-return]

        await client.do("write", key, value, work)
        await asyncio.sleep(PAUSE * 2)

    await client.loop(turn)


async def run_transactions(client: Client, first: int) -> None:
    """Read one list and append to another, in one serializable transaction."""

    async def turn(number: int) -> None:
        read, key, value = choose_shared_key(number), choose_shared_key(number * 3 + 1), first + number

        async def work(connection: Any) -> dict[str, list[int]]:
            async with connection.transaction():
                await connection.execute("set transaction isolation level serializable")
                cursor = await connection.execute("select items from fault_register where key = %s", (read,))
                row = await cursor.fetchone()
                await connection.execute(
                    "insert into fault_register as r values (%s, array[%s::int]) on conflict (key)"
                    " do update set items = r.items || excluded.items",
                    (key, value),
                )
            return {read: row[0] if row else []}

        await client.do("write", key, (key, value), work)
        await asyncio.sleep(PAUSE * 2)

    await client.loop(turn)


def probe_writability(machine: Machine, history: History, over: threading.Event) -> None:
    """Check ten times a second whether a server is writable, using `docker exec` to bypass network faults."""
    while not over.is_set():
        command = ["docker", "exec", "--interactive", machine.container, "sh", "-c", SESSION]
        shell = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, bufsize=1
        )
        try:
            while not over.is_set() and (probe := _inspect(machine.name, shell)):
                history.probes.append(probe)
                over.wait(PROBE_PAUSE)
        finally:
            shell.kill()
            shell.communicate()
        over.wait(PROBE_PAUSE)


def _inspect(node: str, shell: subprocess.Popen[str]) -> Probe | None:
    """Probe once. Return None if there is no response, in which case the server may or may not be writable."""
    assert shell.stdin is not None and shell.stdout is not None
    start = time.monotonic()
    try:
        shell.stdin.write(PROBE)
    except OSError:
        return None
    ready, _write, _error = select.select([shell.stdout], [], [], PROBE_TIMEOUT)
    writable, separator, timeline = shell.stdout.readline().strip().partition("|") if ready else ("", "", "")
    return Probe(node, start, time.monotonic(), writable == "t", int(timeline)) if separator else None


def prepare(lab: FaultTargets) -> None:
    """Recreate the tables."""
    with psycopg.connect(**list_routes(lab)["pool"].options) as connection:
        connection.execute(TABLES)


@dataclass(frozen=True)
class FinalState:
    """The final table contents on the primary."""

    rows: list[Any]
    total: int
    lists: dict[str, list[int]]
    registers: dict[str, list[int]]


def read_final_state(lab: FaultTargets) -> FinalState:
    """Read the final table contents from the primary."""
    with psycopg.connect(**list_routes(lab)["balancers"].options) as connection:
        return FinalState(
            rows=connection.execute("select client, number from fault_set").fetchall(),
            total=connection.execute("select sum(balance)::int from fault_bank").fetchone()[0],  # type: ignore[index]
            lists=dict(connection.execute("select key, items from fault_list").fetchall()),
            registers=dict(connection.execute("select key, items from fault_register").fetchall()),
        )


async def run_all_clients(lab: FaultTargets, history: History, over: asyncio.Event) -> None:
    """Run all clients until `over` is set."""
    way = list_routes(lab)

    def client(name: str, workload: str, route: str) -> Client:
        return Client(name, workload, way[route], history, over)

    work = [
        *(add_to_set(client(f"adder{n}", "set", "pool")) for n in (1, 2, 3)),
        *(add_to_set(client(f"adder{n}", "set", "balancers")) for n in (4, 5)),
        read_set(client("reader1", "set", "read-only pool")),
        *(transfer_money(client(f"banker{n}", "bank", "pool")) for n in (1, 2)),
        read_total(client("auditor1", "bank", "pool")),
        read_total(client("auditor2", "bank", "read-only pool")),
        *(append_to_lists(client(f"appender{n}", "lists", "pool"), n * 1_000_000) for n in (1, 2)),
        *(run_transactions(client(f"transactor{n}", "transactions", "pool"), n * 1_000_000) for n in (1, 2, 3)),
    ]
    await asyncio.gather(*work)
