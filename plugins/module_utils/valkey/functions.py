# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Keep function libraries consistent across primaries, since a function runs on whichever primary owns its keys.

Libraries propagate to replicas but not to other primaries (https://valkey.io/topics/functions-intro/, "Functions in
cluster"), and neither slot migration method copies them.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .connection import ClientPool, Endpoint
from .topology import parse_pairs

LIST_COMMAND = ("FUNCTION", "LIST", "WITHCODE")

# Source code, keyed by library name.
Libraries = Mapping[str, str]


@dataclass(frozen=True)
class PlannedLibraryLoad:
    """A library to load on a node. replace is true if the node has a different library with the same name."""

    node: str
    name: str
    code: str
    replace: bool = False


def parse_libraries(reply: Sequence[Any]) -> dict[str, str]:
    """Parse a FUNCTION LIST WITHCODE reply, whose entries are maps or flat name/value lists."""
    return {item["library_name"]: item["library_code"] for item in map(parse_pairs, reply)}


def read_libraries(clients: ClientPool, endpoints: Iterable[Endpoint]) -> dict[Endpoint, dict[str, str]]:
    """Return the libraries loaded on each server. Raises ValkeyError."""
    return {endpoint: parse_libraries(reply) for endpoint, reply in clients.broadcast(endpoints, *LIST_COMMAND).items()}


def plan_library_loads(
    libraries: Mapping[str, Libraries], owners: Collection[str], targets: Collection[str]
) -> tuple[PlannedLibraryLoad, ...]:
    """Return the libraries to load on nodes before they receive slots.

    libraries: keyed by node. owners: primaries that own slots. targets: nodes that will receive slots. A target without slots receives
    the most common version of each library. A target that already owns slots only receives the libraries it is missing.
    """
    requested = _select_majority_versions(libraries[owner] for owner in sorted(owners))
    loads = []
    for node in sorted(targets):
        installed = libraries[node]
        for name, code in requested.items():
            if name not in installed or (node not in owners and installed[name] != code):
                loads.append(PlannedLibraryLoad(node, name, code, replace=name in installed))
    return tuple(loads)


def _select_majority_versions(libraries: Iterable[Libraries]) -> dict[str, str]:
    """Return the most common version of each library, preferring the first in a tie."""
    codes: dict[str, Counter[str]] = {}
    for each in libraries:
        for name, code in each.items():
            codes.setdefault(name, Counter())[code] += 1
    return {name: counts.most_common(1)[0][0] for name, counts in sorted(codes.items())}


def load_libraries(
    clients: ClientPool, loads: Iterable[PlannedLibraryLoad], endpoint_of: Mapping[str, Endpoint]
) -> None:
    """Load the planned libraries. Raises ValkeyError."""
    commands: dict[Endpoint, list[Sequence[Any]]] = {}
    for item in loads:
        words = ("FUNCTION", "LOAD", *(("REPLACE",) if item.replace else ()))
        # Invalid UTF-8 bytes were decoded as surrogates.
        code = item.code.encode("utf-8", "surrogateescape")
        commands.setdefault(endpoint_of[item.node], []).append((*words, code))
    clients.run_commands(commands)


def hash_library(code: str) -> str:
    """Return a short digest of a library's code for display."""
    return hashlib.sha256(code.encode("utf-8", "surrogateescape")).hexdigest()[:12]
