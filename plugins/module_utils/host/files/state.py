# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compare the desired and actual state of files. No I/O."""

from __future__ import annotations

import difflib
from dataclasses import dataclass


@dataclass(frozen=True)
class DesiredFileState:
    """The desired state of a file. `content` is None for a directory, and is omitted from diffs if `sensitive` is set."""

    path: str
    content: str | None
    owner: str
    group: str
    mode: int
    sensitive: bool = False


@dataclass(frozen=True)
class ActualFileState:
    """The actual state of a file. `kind` is `missing`, `file`, `directory` or `other` (such as a symlink or socket)."""

    kind: str = "missing"
    content: bytes = b""
    owner: str = ""
    group: str = ""
    mode: int = 0


@dataclass(frozen=True)
class FileDifference:
    """A required change. `reasons` describes each difference; `blocker`, if set, explains why the change is impossible."""

    reasons: tuple[str, ...] = ()
    needs_rewrite: bool = False
    blocker: str = ""

    def __bool__(self) -> bool:
        return bool(self.reasons)


def parse_mode(text: str) -> int:
    """Parse an octal mode such as 0640. Raises ValueError if it is invalid."""
    try:
        mode = int(text, 8)
    except ValueError:
        mode = -1
    if not 0 <= mode <= 0o7777:
        raise ValueError(f"mode {text!r} is not octal; expected a quoted string such as '0640'")
    return mode


def compare_file_states(desired: DesiredFileState, actual: ActualFileState) -> FileDifference:
    """Return the differences between the actual and desired state."""
    expected = "directory" if desired.content is None else "file"
    if actual.kind == "missing":
        return FileDifference(("is missing",), needs_rewrite=True)
    if actual.kind != expected and not (expected == "file" and actual.kind == "other"):
        labels = {"file": "file", "directory": "directory", "other": "symlink or special file"}
        return FileDifference(
            (f"is a {labels[actual.kind]}",), blocker=f"expected a {labels[expected]}, found a {labels[actual.kind]}"
        )
    reasons = []
    rewrite = actual.kind == "other" or (desired.content is not None and actual.content != desired.content.encode())
    if rewrite:
        reasons.append("content differs")
    if (actual.owner, actual.group) != (desired.owner, desired.group):
        reasons.append(f"is owned by {actual.owner}:{actual.group}, not {desired.owner}:{desired.group}")
    if actual.mode != desired.mode:
        reasons.append(f"has mode {actual.mode:04o}, not {desired.mode:04o}")
    return FileDifference(tuple(reasons), rewrite)


def format_file_diff(desired: DesiredFileState, actual: ActualFileState, difference: FileDifference) -> str:
    """Return a summary of the changes, followed by a unified diff unless the file is sensitive."""
    lines = [f"# {desired.path} {reason}\n" for reason in difference.reasons]
    if desired.content is not None and difference.needs_rewrite and not desired.sensitive:
        before = actual.content.decode(errors="replace").splitlines(keepends=True)
        after = desired.content.splitlines(keepends=True)
        name = desired.path if actual.kind == "file" else "/dev/null"
        lines += [_ensure_trailing_newline(line) for line in difflib.unified_diff(before, after, name, desired.path)]
    return "".join(lines)


def _ensure_trailing_newline(line: str) -> str:
    return line if line.endswith("\n") else line + "\n"
