# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The brief output of a playbook: a line for each stage, its changes, and a closing summary. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ...module_utils.formatting import format_duration

# After this many seconds, a stage shows its changes as they happen.
SLOW_SECONDS = 8.0
# A stage that every playbook runs, such as taking the lock, has no line if it is quicker and changes nothing.
ROUTINE_SECONDS = 3.0
NAME_WIDTH = 64


@dataclass
class TaskChange:
    """The hosts on which a task has changed something, and the module's own descriptions of the changes."""

    hosts: dict[str, None] = field(default_factory=dict)
    details: dict[str, None] = field(default_factory=dict)


@dataclass
class StageLog:
    """The output of one play. Each method returns the lines to print now. Times are monotonic seconds.

    A quick stage is printed when it ends, with its changes below it. A slow one, or one that has other output, is announced first.
    """

    name: str
    started: float
    is_check_mode: bool = False
    is_routine: bool = False
    has_run: bool = False
    is_announced: bool = False
    changes: dict[str, TaskChange] = field(default_factory=dict)

    def record_change(self, task: str, host: str, details: Iterable[str] = ()) -> None:
        """Add a host's change to those that have not been printed yet."""
        change = self.changes.setdefault(task, TaskChange())
        change.hosts[host] = None
        change.details.update(dict.fromkeys(details))

    def announce(self) -> list[str]:
        """Return the heading, the first time, and the pending changes."""
        heading = [] if self.is_announced else [f"{self.name} ..."]
        self.is_announced = True
        return [*heading, *self._take_changes()]

    def report_progress(self, now: float) -> list[str]:
        """Return the pending changes if the stage is slow."""
        return self.announce() if self.changes and now - self.started >= SLOW_SECONDS else []

    def finish(self, now: float) -> list[str]:
        """Return the stage's line and the pending changes, or nothing if all of its tasks were skipped."""
        seconds = now - self.started
        duration = f"{seconds:.1f} s" if seconds < 60 else format_duration(seconds)
        is_trivial = self.is_routine and seconds < ROUTINE_SECONDS and not (self.changes or self.is_announced)
        line = [f"{self.name:<{NAME_WIDTH}} {duration:>10}"] if self.has_run and not is_trivial else []
        return [*self._take_changes(), *line] if self.is_announced else [*line, *self._take_changes()]

    def _take_changes(self) -> list[str]:
        verb, lines = "would change" if self.is_check_mode else "changed", []
        for task, change in self.changes.items():
            lines.append(f"  {verb} {', '.join(sorted(change.hosts))}: {task}")
            lines += [f"    {detail}" for detail in change.details]
        self.changes = {}
        return lines


def describe_outcome(
    counts: Mapping[str, Mapping[str, int]], seconds: float, advice: str, *, is_check_mode: bool
) -> str:
    """Return the last sentences of a run.

    counts has each host's numbers of `changed`, `failures` and `unreachable` tasks. advice says what to do after changes.
    The totals are spelled as in Ansible's recap, because Molecule's idempotence test and many CI scripts search for `changed=N`.
    """
    changed, failed, unreachable = (
        sum(one[key] for one in counts.values()) for key in ("changed", "failures", "unreachable")
    )
    totals = f"{format_duration(seconds)} (changed={changed} failed={failed} unreachable={unreachable})"
    sentences: Sequence[str]
    if hosts := sorted(name for name, one in counts.items() if one["failures"] or one["unreachable"]):
        sentences = (
            f"Failed on {', '.join(hosts)} after {totals}.",
            "See the errors above. Add -v for the full output.",
        )
    elif is_check_mode:
        sentences = (
            f"Finished the preview in {totals}.",
            "Run the playbook without --check to apply it." if changed else "",
        )
    else:
        sentences = (f"Finished in {totals}.", advice if changed else "Nothing was changed.")
    return " ".join(filter(None, sentences))
