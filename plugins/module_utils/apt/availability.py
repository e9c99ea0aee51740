# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Which of the packages that a host needs apt could install, out of what apt prints. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

_NONE = "(none)"
# Lines of apt-get that say what went wrong (apt-get(8) has no format for programs).
_COMPLAINTS = ("E: ", "W: ", "Err:")
_UNMET = "The following packages have unmet dependencies:"


@dataclass(frozen=True)
class Unavailable:
    """A package that apt can't install. reason: empty where no source of the host has it, else apt's words."""

    package: str
    reason: str = ""


def candidates(policy: str) -> dict[str, str]:
    """Return the version that apt would install of each package that has one, given the output of `apt-cache policy`."""
    found: dict[str, str] = {}
    name = ""
    for line in policy.splitlines():
        words = line.split()
        if not line.startswith(" ") and line.endswith(":"):
            name = line[:-1].partition(":")[0]
        elif words[:1] == ["Candidate:"] and len(words) > 1:
            found.setdefault(name, words[1])
    return {name: version for name, version in found.items() if version != _NONE}


def conflicts(output: str) -> str:
    """Return in one line why `apt-get install` refused."""
    lines = output.splitlines()
    if _UNMET in lines:
        after = lines[lines.index(_UNMET) + 1 :]
        reported = [" ".join(line.split()) for line in after if line.startswith(" ")]
        if reported:
            return "; ".join(reported)
    return complaint(output) or "apt-get says no more"


def complaint(output: str) -> str:
    """Return the first line in which apt-get complains, without its mark; nothing where it does not."""
    for mark in _COMPLAINTS:
        for line in output.splitlines():
            if line.startswith(mark):
                return " ".join(line.removeprefix(mark).split())
    return ""


def evaluate(lacking: Sequence[str], updated: str, refused: str) -> list[Unavailable]:
    """Return what can't be installed.

    Parameters: lacking, packages without a candidate; updated, what `apt-get update` complained of; refused, why the
    installation of all that have one was refused. Both are empty where nothing was wrong.
    """
    if lacking:
        return [Unavailable(name, updated) for name in lacking]
    return [Unavailable("", refused)] if refused else []
