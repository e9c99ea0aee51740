# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Switch one-line and deb822 package sources to another Debian release (sources.list(5)). No I/O."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass

# Codename suffixes of the official Debian suites.
_OFFICIAL_SUFFIXES = ("", "-updates", "-security", "-backports", "-proposed-updates", "/updates")
_LINE = re.compile(r"^(\s*deb(?:-src)?\s+(?:\[[^\]]*\]\s*)?\S+\s+)(\S+)")
_FIELD = re.compile(r"^([A-Za-z-]+):(.*)$")


@dataclass(frozen=True)
class RewrittenSource:
    """A rewritten source file. `third_party_suites` lists third-party suites that contain the old codename."""

    text: str
    third_party_suites: tuple[str, ...] = ()


def rewrite_release_suites(text: str, name: str, former: str, release: str) -> RewrittenSource:
    """Replace the Debian suites of `former` with those of `release` in a source file.

    Both are codenames such as "bookworm". The extension of `name` determines the format. Disabled and commented-out sources
    are left unchanged.
    """
    foreign: list[str] = []

    def rewrite_suite(found: str) -> str:
        if found in {former + end for end in _OFFICIAL_SUFFIXES}:
            return release + found.removeprefix(former)
        if former in re.split(r"[-/]", found):
            foreign.append(found)
        return found

    rewritten = (
        _rewrite_deb822_sources(text, rewrite_suite)
        if name.endswith(".sources")
        else _rewrite_one_line_sources(text, rewrite_suite)
    )
    return RewrittenSource(rewritten, tuple(dict.fromkeys(foreign)))


def _rewrite_one_line_sources(text: str, rewrite_suite: Callable[[str], str]) -> str:
    return "".join(
        _LINE.sub(lambda match: match[1] + rewrite_suite(match[2]), line, count=1)
        for line in text.splitlines(keepends=True)
    )


def _rewrite_deb822_sources(text: str, rewrite_suite: Callable[[str], str]) -> str:
    """Process one complete stanza at a time, because the Enabled field may come last."""
    return "".join(
        part if re.search(r"(?im)^enabled:\s*(no|false)\s*$", part) else _rewrite_stanza(part, rewrite_suite)
        for part in re.split(r"(\n[ \t]*\n)", text)
    )


def _rewrite_stanza(text: str, rewrite_suite: Callable[[str], str]) -> str:
    lines, field = [], ""
    for line in text.splitlines(keepends=True):
        start = 0
        match = _FIELD.match(line)
        if match:
            field, start = match[1].lower(), match.end(1) + 1
        is_suites_field = field == "suites" and not line.startswith("#")
        lines.append(
            line[:start] + re.sub(r"\S+", lambda word: rewrite_suite(word[0]), line[start:])
            if is_suites_field
            else line
        )
    return "".join(lines)
