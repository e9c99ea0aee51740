# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What an inventory says of applications, and what follows from it for other variables. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

APPLICATIONS = "cluster_applications"
EVENT_STORES = "patroni_event_stores"
JOURNALS = "patroni_akka"
SOURCES = (APPLICATIONS, EVENT_STORES, JOURNALS)
# What they add to.
LISTS = (
    "patroni_users",
    "patroni_databases",
    "patroni_logical_slots",
    "pgbouncer_databases",
    "valkey_users",
    "tls_clients",
)

# Of these, an application that is taken out again loses what it got. Databases stay.
RETIRED = ("patroni_users", "valkey_users", "tls_clients")

# Hosts of applications: known, and left alone.
GROUP = "application"

Entry = Mapping[str, Any]


@dataclass(frozen=True)
class DesiredState:
    """An entry that a variable gets. who: what asks for it, in an operator's words."""

    variable: str
    entry: dict[str, Any]
    who: str

    @property
    def name(self) -> str:
        """Name of the entry."""
        return str(self.entry["name"])


@dataclass(frozen=True)
class Clash:
    """What was found and cannot be, and what to do."""

    found: str
    remedy: str


def entries(value: Any) -> Iterator[Entry]:
    """Yield the entries of a list, without what is none."""
    yield from (entry for entry in (value if isinstance(value, (list, tuple)) else ()) if isinstance(entry, Mapping))
