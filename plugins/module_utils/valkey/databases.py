# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Support for multiple databases in cluster mode (`cluster-databases`, Valkey 9.0 and later).

A slot spans all databases, but CLUSTER COUNTKEYSINSLOT, CLUSTER GETKEYSINSLOT and MIGRATE only operate on the currently
selected one (https://valkey.io/commands/cluster-countkeysinslot/).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from .connection import Client, Command, raise_on_error
from .topology import parse_info, parse_keyspace


def parse_database_count(reply: Sequence[str]) -> int:
    """Return the number of databases from a CONFIG GET reply, or 1 if the server does not support the setting."""
    return int(reply[1]) if reply else 1


def build_key_count_commands(slots: Collection[int], databases: Collection[int]) -> list[Command]:
    """Return the commands that count keys per slot and database. They leave database 0 selected."""
    counts = [("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots]
    return [*(command for database in databases for command in (("SELECT", database), *counts)), ("SELECT", 0)]


def parse_key_counts(
    slots: Collection[int], databases: Collection[int], replies: Sequence[Any]
) -> dict[int, dict[int, int]]:
    """Parse the replies to build_key_count_commands into nonzero key counts by slot and database. Raises ReplyError."""
    remaining = iter([raise_on_error(reply) for reply in replies])
    counts: dict[int, dict[int, int]] = {slot: {} for slot in slots}
    for database in databases:
        next(remaining)
        for slot in slots:
            number = next(remaining)
            if number:
                counts[slot][database] = number
    return counts


def count_slot_keys(client: Client, slots: Collection[int]) -> dict[int, dict[int, int]]:
    """Return a server's nonzero key counts by slot and database. Raises ValkeyError."""
    used = parse_keyspace(parse_info(client.run_command("INFO", "keyspace")))
    return parse_key_counts(slots, used, client.run_pipeline(build_key_count_commands(slots, used)))
