# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Package sources of the host on which this runs, as files."""

from __future__ import annotations

import glob
import os

from .sources import Source, has_suite, parse_deb822, parse_list, pins, render, suite_beside

APT = "/etc/apt"
SOURCE = f"{APT}/sources.list.d/holdfast-backports.sources"
PACKAGE_SOURCE = f"{APT}/sources.list.d/holdfast.sources"
PREFERENCES = f"{APT}/preferences.d/holdfast-backports"


def source_files() -> list[str]:
    """Return the paths of the files that apt reads sources from."""
    names = [f"{APT}/sources.list", *sorted(glob.glob(f"{APT}/sources.list.d/*"))]
    return [name for name in names if name.endswith((".list", ".sources")) and os.path.isfile(name)]


def read_sources(without: str) -> list[Source]:
    """Return all sources of the host except host_package_source and the file `without`. Raises OSError."""
    sources = []
    for name in source_files():
        if name not in (without, PACKAGE_SOURCE):
            with open(name, encoding="utf-8") as stream:
                text = stream.read()
            sources += parse_list(text) if name.endswith(".list") else parse_deb822(text)
    return sources


def desired_items(
    release: str, suite: str, packages: list[str], *, source: str = SOURCE, preferences: str = PREFERENCES
) -> dict[str, str]:
    """Return the files that add a suite, by path, in the order to write them.

    Parameters: release, code name of the host's; suite, the one to add; packages that come from there whatever others have;
    source and preferences, paths of the files. Raises LookupError where no source serves the release, OSError.
    """
    found = {preferences: pins(suite, packages)} if packages else {}
    sources = read_sources(without=source)
    if not has_suite(sources, suite):
        found[source] = render(suite_beside(sources, release, suite))
    return found
