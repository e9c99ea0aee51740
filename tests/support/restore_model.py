# SPDX-License-Identifier: Apache-2.0
"""A model of what users expect from restores, and random sequences of operations that compare a cluster with it.

The unit tests run these against a simulated cluster, and the end-to-end tests against the lab.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from random import Random
from typing import Literal, Protocol

OPERATIONS = ("write", "failover", "backup", "rotate", "restore", "failed_probe", "kill")
RETENTION_FULL = 2
Rows = tuple[int, ...]


class Cluster(Protocol):
    """The system under test. A target is a time as restore_target takes it, or empty for the latest state."""

    def write(self, row: int) -> str:
        """Commit a row, and return a time after that commit and before the next one."""

    def failover(self) -> None:
        """Replace the primary."""

    def backup(self) -> None:
        """Take a differential backup, and apply retention."""

    def rotate(self) -> None:
        """Change all passwords."""

    def restore(self, target: str, *, probe: bool = True) -> bool:
        """Run a restore whose probe has this result, and return whether it succeeded."""

    def kill(self, target: str, random: Random) -> bool:
        """Start a restore and kill it at a random point. Returns False if it finished first."""

    def back(self) -> Literal["rolled back", "not started", "too late"]:
        """Try to roll back."""

    def observe(self) -> set[Rows]:
        """Assert that all members replicate and that only the current password works, and return the rows of every member."""


@dataclass
class Model:
    """The rows that the cluster must have. points has the rows at each target, and the number of the full backup before it."""

    rows: Rows = ()
    points: dict[str, tuple[Rows, int]] = field(default_factory=dict)
    fulls: int = 1

    def choose(self, random: Random) -> tuple[str, Rows]:
        """Return a target that must be reachable, and the rows there."""
        target = random.choice(["", *self.points, *self.points])
        return target, self.points[target][0] if target else self.rows

    def restored(self, rows: Rows) -> None:
        """Record a finished restore, which ends with a full backup."""
        self.rows, self.fulls = rows, self.fulls + 1


def run(cluster: Cluster, seed: int, steps: int) -> list[str]:
    """Run random operations, assert after each that the cluster matches the model, and return their names."""
    random, model = Random(seed), Model()
    operations = ["write", *random.choices(OPERATIONS, k=steps - 1)]
    for step, operation in enumerate(operations):
        _apply(operation, step, cluster, model, random)
        found = cluster.observe()
        assert found == {model.rows}, f"seed {seed}, after {operations[: step + 1]}: expected {model.rows}, got {found}"
    return operations


def _apply(operation: str, step: int, cluster: Cluster, model: Model, random: Random) -> None:
    if operation in ("restore", "failed_probe", "kill"):
        # Every restore has something to lose, so that neither a wrong target nor a wrong rollback goes unnoticed.
        _apply("write", step, cluster, model, random)
    target, rows = model.choose(random)
    if operation == "write":
        model.rows += (step,)
        model.points[cluster.write(step)] = (model.rows, model.fulls)
    elif operation == "failover":
        cluster.failover()
    elif operation == "rotate":
        cluster.rotate()
    elif operation == "backup":
        cluster.backup()
        model.points = {key: point for key, point in model.points.items() if point[1] > model.fulls - RETENTION_FULL}
    elif operation == "failed_probe":
        assert not cluster.restore(target, probe=False)
        assert cluster.back() == "rolled back"
    elif operation == "kill" and not cluster.kill(target, random):
        model.restored(rows)
    elif operation == "restore" or random.random() < 0.5 or cluster.back() == "too late":
        assert cluster.restore(target)
        model.restored(rows)
        # The killed run may have taken a full backup too.
        model.fulls += operation == "kill"
