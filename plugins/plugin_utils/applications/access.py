# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Application connection details: hosts, ports, pool names, users and files. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from .entries import Entry
from .pools import READ_ONLY_SUFFIX, SESSION_SUFFIX

# Drivers for these languages need a session pool with their default settings. See docs/drivers.md for test results.
SESSION_LANGUAGES = frozenset(("go", "perl", "php", "ruby"))


@dataclass(frozen=True)
class PostgresqlLogin:
    """PostgreSQL access through the virtual IP or balancers. `daemon` maps databases to pools for lock-based leader election."""

    hosts: tuple[str, ...]
    port: int
    user: str
    password: str
    databases: tuple[str, ...]
    certificate: bool = True
    daemon: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class ValkeyLogin:
    """Valkey access. `nodes` lists (address, port) pairs, any of which can serve as a seed node.

    In replication mode, they are the virtual IP or the balancers, and `sentinels` monitor the primary under `name`.
    """

    nodes: tuple[tuple[str, int], ...]
    user: str
    password: str
    certificate: bool = True
    sentinels: tuple[tuple[str, int], ...] = ()
    name: str = ""


@dataclass(frozen=True)
class AkkaActorSystem:
    """An actor system, with its patroni_akka entry and the host and port of each node."""

    journal: Entry
    nodes: tuple[str, ...]


@dataclass(frozen=True)
class CdcSource:
    """The source for a change data capture (CDC) consumer."""

    slot: str
    publication: str
    schema: str


@dataclass(frozen=True)
class Application:
    """An application. `directory` is the directory for its files on the application hosts."""

    name: str
    language: str
    directory: str
    postgresql: PostgresqlLogin | None = None
    valkey: ValkeyLogin | None = None
    actors: AkkaActorSystem | None = None
    stream: CdcSource | None = None

    def locate_file(self, name: str) -> str:
        """Return a file's path on the application hosts."""
        return f"{self.directory}/{name}"

    def list_connection_names(self, database: str) -> tuple[str, ...]:
        """Return the connection names for a database. CDC consumers bypass the pools."""
        return (database,) if self.stream else list_pool_names(database)

    def select_pool_name(self, database: str) -> str:
        """Return the pool name that suits the drivers for the application's language."""
        return f"{database}{SESSION_SUFFIX}" if self.language in SESSION_LANGUAGES else database


def list_pool_names(database: str) -> tuple[str, str, str]:
    """Return a database's default, read-only and session pool names."""
    return database, f"{database}{READ_ONLY_SUFFIX}", f"{database}{SESSION_SUFFIX}"
