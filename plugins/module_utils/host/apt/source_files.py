# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read and write the local apt source files."""

from __future__ import annotations

import glob
import os
from collections.abc import Mapping

from ..files.content import read_text, replace_file
from .sources import (
    AptSource,
    derive_suite_source,
    has_suite,
    parse_deb822,
    parse_one_line_sources,
    render_apt_preferences,
    render_deb822,
)

APT = "/etc/apt"
SOURCE = f"{APT}/sources.list.d/holdfast-backports.sources"
PACKAGE_SOURCE = f"{APT}/sources.list.d/holdfast.sources"
PREFERENCES = f"{APT}/preferences.d/holdfast-backports"


def list_source_files() -> list[str]:
    """Return the paths of the files that apt reads sources from."""
    names = [f"{APT}/sources.list", *sorted(glob.glob(f"{APT}/sources.list.d/*"))]
    return [name for name in names if name.endswith((".list", ".sources")) and os.path.isfile(name)]


def read_sources() -> list[AptSource]:
    """Return all sources of the host except those that the collection adds. Raises OSError."""
    sources = []
    for name in list_source_files():
        if name not in (SOURCE, PACKAGE_SOURCE):
            text = read_text(name)
            sources += parse_one_line_sources(text) if name.endswith(".list") else parse_deb822(text)
    return sources


def render_source_and_pin_files(release: str, suite: str, packages: list[str]) -> dict[str, str]:
    """Return the files needed to add a suite, keyed by path, in write order.

    `release` is the host's codename, and `packages` are pinned to `suite`.
    Raises OSError, or LookupError if no source provides the release.
    """
    found = {PREFERENCES: render_apt_preferences(suite, packages)} if packages else {}
    sources = read_sources()
    if not has_suite(sources, suite):
        found[SOURCE] = render_deb822(derive_suite_source(sources, release, suite))
    return found


def write_changed_files(contents: Mapping[str, str], check_mode: bool) -> dict[str, object]:
    """Write the files that differ, in order, and return `changed` and `diff`. Raises OSError."""
    diffs = []
    for path, content in contents.items():
        if (found := read_text(path)) != content:
            diffs.append({"before": found, "after": content, "before_header": path, "after_header": path})
            if not check_mode:
                replace_file(path, content, mode=0o644)
    return {"changed": bool(diffs), "diff": diffs}
