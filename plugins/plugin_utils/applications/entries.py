# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Data model for application declarations and the entries derived from them. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

APPLICATIONS = "cluster_applications"
EVENT_STORES = "patroni_event_stores"
JOURNALS = "patroni_akka"
SOURCES = (APPLICATIONS, EVENT_STORES, JOURNALS)
# Variables that receive derived entries.
LISTS = (
    "patroni_users",
    "patroni_databases",
    "patroni_logical_slots",
    "pgbouncer_databases",
    "valkey_users",
    "tls_clients",
)

# Removing an application removes its entries from these variables. Databases are preserved.
RETIRED = ("patroni_users", "valkey_users", "tls_clients")

# Application hosts are recognized but not managed.
GROUP = "application"

Entry = Mapping[str, Any]


@dataclass(frozen=True)
class DerivedEntry:
    """A derived entry for a variable. `source` describes its source in error messages."""

    variable: str
    entry: dict[str, Any]
    source: str

    @property
    def name(self) -> str:
        """Name of the entry."""
        return str(self.entry["name"])


@dataclass(frozen=True)
class DeclarationConflict:
    """A conflict between declarations, and its remedy."""

    found: str
    remedy: str


def iter_mappings(value: Any) -> Iterator[Entry]:
    """Yield the mappings in a list, skipping other values."""
    yield from (entry for entry in (value if isinstance(value, (list, tuple)) else ()) if isinstance(entry, Mapping))
