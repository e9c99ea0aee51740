# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What logical replication can't carry, and what it needs. No I/O.

Sources: PostgreSQL's manual, "Logical Replication": "Restrictions", "Publication", "Configuration Settings", of 15 to 18.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from ..steps import COPY

# What an operator may accept, by the word that stands in the problem.
ACCEPTABLE = ("slots", "unlogged")
# WAL that a standby of the copy may still need, and what else comes beside the data.
KEPT_WAL = 10 << 30
SPARE_BYTES = 1 << 30
# What one process copies in a second, indexes included: for an estimate.
COPY_RATE = 20e6
# How long clients wait, measured: it does not depend on the data.
STOP_SECONDS = 5.0


def free_senders(means: Mapping[str, Any]) -> int:
    """Return how many connections the old server has left to send. means: answer to questions.MEANS."""
    return min(means["max_replication_slots"] - means["slots"], means["max_wal_senders"] - means["senders"])


def of_server(
    means: Mapping[str, Any], slots: Sequence[Mapping[str, Any]], databases: int
) -> Iterator[tuple[str, str]]:
    """Give what prevents a copy of the whole server, each with the word by which it can be accepted, empty where it can't.

    Parameters: means, answer to questions.MEANS; slots, as questions.SERVER of the way in place has them; databases that have tables.
    """
    names = [slot["name"] for slot in slots if not slot["name"].startswith((COPY, "pg_"))]
    if names:
        yield (
            "slots",
            f"the logical replication slots {', '.join(names)} do not come along: let their consumers begin anew (accept: slots)",
        )
    free = free_senders(means)
    if free <= databases:
        yield (
            "",
            f"a copy of {databases} databases needs {databases + 1} replication slots and WAL senders, and {max(0, free)} are free: raise "
            "max_replication_slots and max_wal_senders in patroni_parameters, run site.yml and update.yml",
        )
    for setting in ("statement_timeout", "transaction_timeout"):
        if means[setting] != "0":
            yield (
                "",
                f"{setting} is {means[setting]} for the user postgres, which ends a long copy: ALTER ROLE postgres SET {setting} = 0",
            )


def of_database(name: str, contents: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Give what prevents the copy of a database, as of_server() does. contents: answer to questions.CONTENTS."""
    if contents["objects"]:
        yield (
            "",
            f"{name} has {contents['objects']} large objects, which logical replication does not carry: move them into columns of type "
            "bytea, and delete them (vacuumlo)",
        )
    if contents["subscriptions"]:
        yield (
            "slots",
            f"{name} subscribes to another server ({', '.join(contents['subscriptions'])}), which the copy will not: subscribe anew "
            "afterwards (accept: slots)",
        )
    passing = [table["name"] for table in contents["tables"] if not table["logged"] and table["bytes"]]
    if passing:
        yield "unlogged", f"{name} has the unlogged tables {_some(passing)}, which will be empty (accept: unlogged)"
    for table in contents["tables"]:
        if table["logged"]:
            yield from _of_table(name, table)


def of_extensions(database: str, installed: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield the extensions that prevent the copy of a database, as of_server() does."""
    reasons = {"timescaledb": "new chunks are not replicated", "pg_cron": "jobs could run on both servers"}
    for name, reason in reasons.items():
        if name in installed:
            yield "", f"{database} has the extension {name}, whose {reason}: use upgrade_way=in_place"


def _of_table(database: str, table: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Give why nobody would find the rows of a table again."""
    if table["computed"]:
        yield (
            "",
            f"the key of {table['name']} in {database} has a generated column, which is not sent: let another unique index be its "
            "REPLICA IDENTITY",
        )
    elif not table["key"] and table["incomparable"]:
        yield (
            "",
            f"{table['name']} in {database} has no primary key, and its columns {', '.join(table['incomparable'])} can't be compared: give "
            "it a primary key",
        )


def sent(contents: Mapping[str, Any]) -> list[str]:
    """Return the tables whose rows are copied."""
    return [table["name"] for table in contents["tables"] if table["logged"]]


def keyless(contents: Mapping[str, Any]) -> dict[str, str]:
    """Return the tables whose rows are known again only by all of their columns, with what the server goes by now (`relreplident`)."""
    return {table["name"]: table["identity"] for table in contents["tables"] if table["logged"] and not table["key"]}


def room_needed(size: int) -> int:
    """Return how many bytes a copy takes."""
    return size + min(size, KEPT_WAL) + SPARE_BYTES


def _some(names: Collection[str], most: int = 10) -> str:
    """Return names as a list that ends."""
    shown = list(names)[:most]
    return ", ".join(shown) + (f" and {len(names) - most} others" if len(names) > most else "")
