# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Data model for an exported inventory. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

# Note categories and their README headings, in display order.
KINDS = {
    "secret": "Secrets to provide",
    "decide": "Review before the first run",
    "lost": "Configuration that is not preserved",
}
# Files in group_vars/all, in display order.
AREAS = ("cluster", "postgresql", "balancer", "valkey")


@dataclass(frozen=True)
class Note:
    """A note for the operator. `area` is one of AREAS, `kind` is one of KINDS, and `about` names a variable or host resource."""

    area: str
    kind: str
    about: str
    text: str


@dataclass(frozen=True)
class Part:
    """The result of one planner: shared variables, per-host variables and notes."""

    variables: Mapping[str, Any] = field(default_factory=dict)
    hosts: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    notes: tuple[Note, ...] = ()


@dataclass(frozen=True)
class Host:
    """An inspected host.

    `name` is its name in the source inventory, `facts` is the cluster_facts result, and `memory` is in MiB.
    `codename` is the OS release, `addresses` lists interface addresses, and `connection` contains Ansible connection variables.
    """

    name: str
    facts: Mapping[str, Any]
    memory: int = 0
    cpus: int = 1
    codename: str = ""
    addresses: tuple[str, ...] = ()
    connection: Mapping[str, Any] = field(default_factory=dict)

    @property
    def patroni(self) -> Mapping[str, Any]:
        """Patroni facts, empty if Patroni is not running."""
        return self.facts.get("patroni") or {}

    @property
    def postgresql(self) -> Mapping[str, Any]:
        """PostgreSQL facts, empty if the server is not running or was not queried."""
        return self.facts.get("postgresql") or {}

    @property
    def valkey(self) -> Sequence[Mapping[str, Any]]:
        """The Valkey servers on this host."""
        return self.facts.get("valkey") or ()


@dataclass(frozen=True)
class Plan:
    """An exported inventory: host variables, group membership, variables by area, and operator notes."""

    name: str
    hosts: Mapping[str, Mapping[str, Any]]
    groups: Mapping[str, tuple[str, ...]]
    variables: Mapping[str, Mapping[str, Any]]
    notes: tuple[Note, ...]


def is_template(value: Any) -> bool:
    """Return whether a role default is a Jinja template."""
    return isinstance(value, str) and "{{" in value


def unlike_default(found: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables that differ from the role defaults."""
    return {name: value for name, value in found.items() if value is not None and value != defaults.get(name)}


def common(values: Mapping[str, Mapping[str, Any]]) -> tuple[dict[str, Any], dict[str, dict[str, Any]]]:
    """Split per-host variables into shared and host-specific variables."""
    hosts = list(values.values())
    first = hosts[0] if hosts else {}
    shared = {
        name: value for name, value in first.items() if all(name in other and other[name] == value for other in hosts)
    }
    rest = {host: {name: value for name, value in own.items() if name not in shared} for host, own in values.items()}
    return shared, {host: own for host, own in rest.items() if own}


def listing(names: Iterable[Any]) -> str:
    """Join names with commas."""
    return ", ".join(str(name) for name in names)
