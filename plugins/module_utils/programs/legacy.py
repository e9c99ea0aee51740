# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Identify helper files left over from release 0.1 and earlier. No I/O.

Each helper was a single file, either in LIBRARY with a shared `ansible_collections` tree or in a subdirectory with a separate copy.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from .layout import LIBRARY

CODE = "ansible_collections"
OWN_FOLDERS = (f"{LIBRARY}/patroni", f"{LIBRARY}/pgbouncer")
PLACES = (LIBRARY, *OWN_FOLDERS)


@dataclass(frozen=True)
class Old:
    """Files installed by an earlier release.

    `files` maps each file directly under PLACES to whether it imports shared code. `code` lists the PLACES that contain shared code.
    `called` lists files that are started by a unit not named after one of the programs.
    """

    files: Mapping[str, bool]
    code: Collection[str]
    called: Collection[str] = ()


def old_paths(names: Collection[str]) -> set[str]:
    """Return the possible legacy paths of the named programs."""
    return {f"{place}/{name}" for place in PLACES for name in names}


def remains_of(names: Collection[str], commands: Collection[str], old: Old) -> list[str]:
    """Return the paths that can be deleted once the named programs are installed in separate directories.

    `commands` lists paths that are now used for launchers and must be kept.
    """
    gone = (old_paths(names) & set(old.files)) - set(commands) - set(old.called)
    staying = {path: imports for path, imports in old.files.items() if path not in gone and path not in commands}
    found = sorted(gone)
    for place in old.code:
        beside = [imports for path, imports in staying.items() if path.rpartition("/")[0] == place]
        if not any(beside):
            found.append(f"{place}/{CODE}" if beside or place == LIBRARY else place)
    return found
