# SPDX-License-Identifier: Apache-2.0
"""The history of client operations, with their start times, end times and outcomes."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from ansible_collections.holdfast.persistence.plugins.module_utils.failover_drill.checker import Operation, Outcome

__all__ = ["Event", "History", "Operation", "Outcome", "Probe"]


@dataclass(frozen=True, slots=True)
class Probe:
    """A check of whether a PostgreSQL server is writable. `timeline` is 0 if unknown."""

    node: str
    start: float
    end: float
    writable: bool
    timeline: int = 0


@dataclass(frozen=True, slots=True)
class Event:
    """A fault's injection (`strike`), removal (`heal`) or completed recovery (`healthy`)."""

    at: float
    kind: str
    fault: str
    target: str = ""


class History:
    """A campaign's operations, probes and events. The lists are append-only, so threads can share them."""

    def __init__(self) -> None:
        self.operations: list[Operation] = []
        self.probes: list[Probe] = []
        self.events: list[Event] = []

    def of(self, workload: str, kind: str = "") -> list[Operation]:
        """Return a workload's operations, optionally filtered by kind."""
        return [o for o in self.operations if o.workload == workload and kind in ("", o.kind)]

    def save(self, path: Path) -> None:
        """Save the history as JSON Lines."""
        with path.open("w", encoding="utf-8") as file:
            file.writelines(self._serialize())

    def _serialize(self) -> Iterator[str]:
        records: Iterable[Operation | Probe | Event] = (*self.operations, *self.probes, *self.events)
        for record in records:
            yield json.dumps({"record": type(record).__name__, **asdict(record)}, default=str) + "\n"
