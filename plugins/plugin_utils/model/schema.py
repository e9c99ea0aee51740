# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The types of structured inventory variables. They list only the keys that Python code reads. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Required, TypedDict

# Free-form data, such as PostgreSQL parameters. Unlike Any, `object` must be narrowed before use.
Document = Mapping[str, object]
# Text for which YAML's numbers are also accepted.
Scalar = str | int | float


class NamedEntry(TypedDict):
    """An entry of a list in which names are unique."""

    name: str


class User(NamedEntry, total=False):
    """An entry of patroni_users or valkey_users."""

    password: str
    flags: list[str]
    long_sessions: bool
    settings: Document
    database_settings: Document
    rules: str


class Database(NamedEntry, total=False):
    """An entry of patroni_databases."""

    extensions: list[str]
    access: list[Document]


class DatabaseReference(NamedEntry, total=False):
    """An entry that refers to a database: a logical slot, an event store or a journal."""

    database: str
    state: str
    port: int


class PoolEntry(NamedEntry, total=False):
    """An entry of pgbouncer_databases."""

    database: str
    target: str
    pool_size: int
    max_connections: int


class ApplicationEntry(NamedEntry, total=False):
    """An entry of cluster_applications."""

    databases: list[str]
    valkey: bool
    language: str


class CustomExtension(NamedEntry, total=False):
    """An entry of patroni_extensions_extra."""

    packages: list[str]
    preload: str


class BackupDestination(NamedEntry, total=False):
    """An entry of pgbackrest_repositories or backup_offsite."""

    type: Required[str]
    host: str
    path: str
    encrypt: bool
    retention_full: int
    retention_full_type: str
    retention: Document
    locked: bool
    snapshot_days: int
    snapshot_path: str


class BackupJob(NamedEntry, total=False):
    """An entry of backup_jobs."""

    kind: Required[str]
    calendar: Required[str]
    options: Document


class ValkeyInstance(TypedDict, total=False):
    """An entry of valkey_instances."""

    port: Required[int]
    maxmemory: Scalar
    weight: float
    settings: Document


class OpenFirewallPort(TypedDict):
    """An entry of host_firewall_open."""

    port: int
    networks: list[str]


def coerce_to_mapping(value: object) -> Document:
    """Return a part of free-form data if it is a mapping, and an empty mapping otherwise."""
    return value if isinstance(value, Mapping) else {}


def to_list(value: object) -> list[object]:
    """Return a part of free-form data if it is a list, and an empty list otherwise."""
    return value if isinstance(value, list) else []


def to_integer(value: object) -> int | None:
    """Convert a part of free-form data to an integer, or return None if that is not possible."""
    try:
        return int(value) if isinstance(value, str | int | float) and not isinstance(value, bool) else None
    except ValueError:
        return None


def pick_keys(entry: Document, *keys: str) -> dict[str, object]:
    """Return those of the keys that an entry has, with their values."""
    return {key: entry[key] for key in keys if key in entry}
