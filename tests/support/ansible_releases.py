# SPDX-License-Identifier: Apache-2.0
"""The ansible-core releases that are tested in addition to the one pinned in requirements-dev.txt."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Release:
    """An ansible-core release, the Python it is tested on, and the major version of the matching `ansible` package.

    suite and connection are the Debian release of the hosts that it deploys, and how it reaches them.
    """

    core: str
    python: str
    package: str
    suite: str
    connection: str


RELEASES = (
    Release(core="2.20", python="3.13", package="13", suite="bookworm", connection="ssh"),
    Release(core="2.21", python="3.13", package="14", suite="forky", connection="docker"),
    Release(core="2.22", python="3.13", package="15", suite="trixie", connection="ssh"),
)
