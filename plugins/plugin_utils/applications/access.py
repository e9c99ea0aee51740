# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""How an application reaches the tier: hosts, ports, names of pools, users, files. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from .model import Entry
from .pool_names import READ_ONLY_SUFFIX, SESSION_SUFFIX

# Which pool the drivers of a language need in their defaults; docs/drivers.md has what was seen.
SESSION_LANGUAGES = frozenset(("go", "perl", "php", "ruby"))


@dataclass(frozen=True)
class Postgresql:
    """hosts: the virtual address, or the balancers; port: of the pools; daemon: the pool for daemons that lead by a lock, by database."""

    hosts: tuple[str, ...]
    port: int
    user: str
    password: str
    databases: tuple[str, ...]
    certificate: bool = True
    daemon: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Valkey:
    """nodes: address and port of each node, any of which can be the first.

    In replication mode, they are the virtual IP or the balancers, and `sentinels` monitor the primary under `name`.
    """

    nodes: tuple[tuple[str, int], ...]
    user: str
    password: str
    certificate: bool = True
    sentinels: tuple[tuple[str, int], ...] = ()
    name: str = ""


@dataclass(frozen=True)
class Actors:
    """An actor system: its journal, as patroni_akka has it, and where its nodes run (host and port)."""

    journal: Entry
    nodes: tuple[str, ...]


@dataclass(frozen=True)
class Stream:
    """What a consumer of changes reads."""

    slot: str
    publication: str
    schema: str


@dataclass(frozen=True)
class Application:
    """folder: where the files lie on the application's hosts."""

    name: str
    language: str
    folder: str
    postgresql: Postgresql | None = None
    valkey: Valkey | None = None
    actors: Actors | None = None
    stream: Stream | None = None

    def file(self, name: str) -> str:
        """Return where a file of the folder lies on the application's hosts."""
        return f"{self.folder}/{name}"

    def names(self, database: str) -> tuple[str, ...]:
        """Return the names under which the application reaches a database. A consumer of changes bypasses the pools."""
        return (database,) if self.stream else pools(database)

    def pool(self, database: str) -> str:
        """Return the name under which the drivers of the application's language ask for a database."""
        return f"{database}{SESSION_SUFFIX}" if self.language in SESSION_LANGUAGES else database


def pools(database: str) -> tuple[str, str, str]:
    """Return the names of a database on the pools: shared, read-only, and with a connection for each client."""
    return database, f"{database}{READ_ONLY_SUFFIX}", f"{database}{SESSION_SUFFIX}"
