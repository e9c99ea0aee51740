# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse the output of PgBouncer's SHOW POOLS, SHOW DATABASES and SHOW SERVERS. No I/O.

Source: PgBouncer's manual, "SHOW POOLS", "SHOW DATABASES", "SHOW SERVERS"; 1.18 to 1.26 differ in columns that are not used here.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, TypeAlias

Row: TypeAlias = Mapping[str, Any]


def parse_pools(rows: Iterable[Row]) -> list[dict[str, Any]]:
    """Return the pools with the totals of all processes, excluding the admin console."""
    pools = (_parse_pool(row) for row in rows if row["database"] != "pgbouncer")
    return _merge_processes(pools, ("database", "user"))


def _parse_pool(row: Row) -> dict[str, Any]:
    return {
        "database": row["database"],
        "user": row["user"],
        "mode": row["pool_mode"],
        "clients_active": _to_int(row["cl_active"]),
        "clients_waiting": _to_int(row["cl_waiting"]),
        "servers_active": _to_int(row["sv_active"]),
        "servers_idle": _to_int(row["sv_idle"]) + _to_int(row["sv_used"]) + _to_int(row["sv_tested"]),
        "longest_wait": _to_int(row["maxwait"]) + _to_int(row["maxwait_us"]) / 1_000_000,
    }


def parse_databases(rows: Iterable[Row]) -> list[dict[str, Any]]:
    """Return the databases with the totals of all processes, excluding the admin console."""
    return _merge_processes((_parse_database(row) for row in rows if row["name"] != "pgbouncer"), ("name",))


def _parse_database(row: Row) -> dict[str, Any]:
    return {
        "name": row["name"],
        "address": f"{row['host'] or 'local'}:{row['port']}",
        "paused": bool(_to_int(row["paused"])),
        "disabled": bool(_to_int(row["disabled"])),
        "connections": _to_int(row["current_connections"]),
        "pool_size": _to_int(row["pool_size"]),
    }


def parse_server_connections(
    servers: Iterable[Row], databases: Iterable[Row], pools: Iterable[Row]
) -> list[dict[str, Any]]:
    """Return the backend PID, database, user, pool and pool mode of each server connection."""
    targets = {row["name"]: row["database"] for row in databases}
    modes = {(row["database"], row["user"]): row["pool_mode"] for row in pools}
    return [
        {
            "pid": _to_int(row["remote_pid"]),
            "database": targets.get(row["database"]) or row["database"],
            "user": row["user"],
            "pool": row["database"],
            "mode": modes.get((row["database"], row["user"]), ""),
        }
        for row in servers
    ]


def _merge_processes(entries: Iterable[dict[str, Any]], keys: tuple[str, ...]) -> list[dict[str, Any]]:
    """Combine the entries that have the same keys. Counts are added up, and flags and durations take the highest value."""
    merged: dict[tuple[str, ...], dict[str, Any]] = {}
    for entry in entries:
        total = merged.setdefault(tuple(entry[key] for key in keys), entry)
        for name, value in entry.items() if total is not entry else ():
            if isinstance(value, bool | float):
                total[name] = max(total[name], value)
            elif isinstance(value, int):
                total[name] += value
    return list(merged.values())


def _to_int(value: Any) -> int:
    return int(value or 0)
