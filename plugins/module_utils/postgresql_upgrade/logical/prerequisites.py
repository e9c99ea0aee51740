# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check logical replication restrictions and requirements. No I/O.

Sources: PostgreSQL manual, versions 15 to 18, "Logical Replication": "Restrictions", "Publication", "Configuration Settings".
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from ..stages import COPY_NAME

# Keywords for the problems an operator can accept. Each message includes its keyword.
ACCEPTABLE = ("slots", "unlogged")
# Space for WAL retained for the copy's standbys, and for other overhead.
KEPT_WAL = 10 << 30
SPARE_BYTES = 1 << 30
# Estimated bytes copied per second per worker, including index builds.
COPY_RATE = 20e6
# Measured downtime, which is independent of data size.
STOP_SECONDS = 5.0
REVERSE_EFFECTS = (
    "Any replicas will be restarted one at a time to receive the slot. With patroni_synchronous_mode_strict, Patroni 4.0 counts the"
    " subscriber as a standby, so commits no longer wait if all replicas fail."
)


def count_free_wal_senders(capacity: Mapping[str, Any]) -> int:
    """Return the number of free replication connections on the old server. capacity is the result of queries.CAPACITY."""
    return min(capacity["max_replication_slots"] - capacity["slots"], capacity["max_wal_senders"] - capacity["senders"])


def find_server_blockers(
    capacity: Mapping[str, Any], slots: Sequence[Mapping[str, Any]], databases: int
) -> Iterator[tuple[str, str]]:
    """Yield server-wide blockers as (accept keyword, message). The keyword is empty if the problem cannot be accepted.

    capacity comes from queries.CAPACITY and slots from the SERVER query. databases is the number of databases with tables.
    """
    names = [slot["name"] for slot in slots if not slot["name"].startswith((COPY_NAME, "pg_"))]
    if names:
        yield (
            "slots",
            f"the logical replication slots {', '.join(names)} will not be migrated. "
            "Resynchronize their consumers (override with upgrade_accept: slots)",
        )
    free = count_free_wal_senders(capacity)
    if free <= databases:
        yield (
            "",
            f"copying {databases} databases requires {databases + 1} replication slots and WAL senders, but only {max(0, free)} are free. "
            "Increase max_replication_slots and max_wal_senders in patroni_parameters, then run site.yml and update.yml",
        )
    for setting in ("statement_timeout", "transaction_timeout"):
        if capacity[setting] != "0":
            yield (
                "",
                f"{setting} is {capacity[setting]} for the user postgres and would abort a long copy. "
                f"Run ALTER ROLE postgres SET {setting} = 0",
            )


def find_database_blockers(name: str, contents: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield a database's blockers in the same format as find_server_blockers(). contents is the result of queries.CONTENTS."""
    if contents["objects"]:
        yield (
            "",
            f"{name} has {contents['objects']} large objects, which logical replication does not support. Move them to bytea "
            "columns, then delete the originals with vacuumlo",
        )
    if contents["subscriptions"]:
        yield (
            "slots",
            f"{name} has subscriptions ({', '.join(contents['subscriptions'])}) that will not be migrated. Recreate them "
            "after the upgrade (override with upgrade_accept: slots)",
        )
    unlogged = [table["name"] for table in contents["tables"] if not table["logged"] and table["bytes"]]
    if unlogged:
        yield (
            "unlogged",
            f"{name} has unlogged tables ({join_truncated(unlogged)}) that will be empty after the upgrade "
            "(override with upgrade_accept: unlogged)",
        )
    for table in contents["tables"]:
        if table["logged"]:
            yield from check_replica_identity(name, table)


def find_extension_blockers(database: str, installed: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield a problem for each unsupported extension, in the same format as find_server_blockers()."""
    reasons = {"timescaledb": "new chunks are not replicated", "pg_cron": "scheduled jobs could run on both servers"}
    for name, reason in reasons.items():
        if name in installed:
            yield "", f"{database} uses the extension {name}, whose {reason}. Use upgrade_method=in_place"


def check_replica_identity(database: str, table: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield a problem if a table has no usable replica identity."""
    if table["computed"]:
        yield (
            "",
            f"the replica identity of {table['name']} in {database} has a generated column, which is not replicated. "
            "Use another unique index as the REPLICA IDENTITY",
        )
    elif (table["scanned"] or not table["key"]) and table["incomparable"]:
        yield (
            "",
            f"{table['name']} in {database} has no primary key, and its columns {', '.join(table['incomparable'])} cannot be compared. "
            "Add a primary key",
        )


def list_replicated_tables(contents: Mapping[str, Any]) -> list[str]:
    """Return the tables whose rows are copied."""
    return [table["name"] for table in contents["tables"] if table["logged"]]


def find_keyless_tables(contents: Mapping[str, Any]) -> dict[str, str]:
    """Map the tables that need REPLICA IDENTITY FULL to their current `relreplident`."""
    return {table["name"]: table["identity"] for table in contents["tables"] if table["logged"] and not table["key"]}


def estimate_disk_space(size: int) -> int:
    """Return the disk space required for a copy, in bytes."""
    return size + min(size, KEPT_WAL) + SPARE_BYTES


def join_truncated(names: Collection[str], limit: int = 10) -> str:
    """Join names with commas, truncating after `limit` entries."""
    shown = list(names)[:limit]
    return ", ".join(shown) + (f" and {len(names) - limit} others" if len(names) > limit else "")
