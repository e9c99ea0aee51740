# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What differs between the files that are wished and those that are there. No I/O."""

from __future__ import annotations

import difflib
from dataclasses import dataclass


@dataclass(frozen=True)
class DesiredFile:
    """A file as it should be. content is None for a folder. sensitive: its content never shows in a diff."""

    path: str
    content: str | None
    owner: str
    group: str
    mode: int
    sensitive: bool = False


@dataclass(frozen=True)
class Found:
    """A file as it is. kind: missing, file, folder or other (link, socket, …)."""

    kind: str = "missing"
    content: bytes = b""
    owner: str = ""
    group: str = ""
    mode: int = 0


@dataclass(frozen=True)
class Difference:
    """What must change. reasons: one short text each; blocker: why it cannot be changed, else empty."""

    reasons: tuple[str, ...] = ()
    rewrite: bool = False
    blocker: str = ""

    def __bool__(self) -> bool:
        return bool(self.reasons)


def parse_mode(text: str) -> int:
    """Return the permission bits of an octal text such as 0640. Raises ValueError for anything else."""
    try:
        mode = int(text, 8)
    except ValueError:
        mode = -1
    if not 0 <= mode <= 0o7777:
        raise ValueError(f"mode {text!r} is not octal; write it as text, for example '0640'")
    return mode


def compare(desired: DesiredFile, found: Found) -> Difference:
    """Return what of found differs from wish."""
    expected = "folder" if desired.content is None else "file"
    if found.kind == "missing":
        return Difference(("is missing",), rewrite=True)
    if found.kind != expected and not (expected == "file" and found.kind == "other"):
        return Difference((f"is a {found.kind}",), blocker=f"it is a {found.kind}, a {expected} is wanted")
    reasons = []
    rewrite = found.kind == "other" or (desired.content is not None and found.content != desired.content.encode())
    if rewrite:
        reasons.append("content differs")
    if (found.owner, found.group) != (desired.owner, desired.group):
        reasons.append(f"belongs to {found.owner}:{found.group}, not {desired.owner}:{desired.group}")
    if found.mode != desired.mode:
        reasons.append(f"has mode {found.mode:04o}, not {desired.mode:04o}")
    return Difference(tuple(reasons), rewrite)


def show(desired: DesiredFile, found: Found, difference: Difference) -> str:
    """Return a unified diff of the content and of what else changes; for a sensitive file only that it changes."""
    lines = [f"# {desired.path} {reason}\n" for reason in difference.reasons]
    if desired.content is not None and difference.rewrite and not desired.sensitive:
        before = found.content.decode(errors="replace").splitlines(keepends=True)
        after = desired.content.splitlines(keepends=True)
        name = desired.path if found.kind == "file" else "/dev/null"
        lines += [_whole(line) for line in difflib.unified_diff(before, after, name, desired.path)]
    return "".join(lines)


def _whole(line: str) -> str:
    return line if line.endswith("\n") else line + "\n"
