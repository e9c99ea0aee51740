# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read the agents and commands installed on a host."""

from __future__ import annotations

import os

from ..files.observe import read_actual_file_state
from ..files.state import ActualFileState
from .installation import InstalledHelper
from .layout import DIRECTORY, get_install_path

BYTECODE_DIRECTORY = "__pycache__"


def read_installed_helper(name: str) -> InstalledHelper:
    """Return the installed build of an agent or command."""
    path = get_install_path(name)
    target = os.readlink(path) if os.path.islink(path) else ""
    prefix = f".{name}."
    builds = (
        sorted(entry for entry in os.listdir(DIRECTORY) if entry.startswith(prefix)) if os.path.isdir(DIRECTORY) else []
    )
    others = tuple(entry for entry in builds if entry != target)
    if os.path.lexists(path) and not target:
        return InstalledHelper(
            unused_builds=others, blocker=f"{path} is not a symbolic link and must be moved or deleted"
        )
    if target not in builds:
        return InstalledHelper(unused_builds=others)
    return InstalledHelper(exists=True, files=read_helper_files(path), unused_builds=others)


def read_helper_files(path: str) -> dict[str, ActualFileState]:
    """Return the files in a build, keyed by relative path, excluding bytecode."""
    found: dict[str, ActualFileState] = {}
    for directory, directories, names in os.walk(path):
        directories[:] = [name for name in directories if name != BYTECODE_DIRECTORY]
        found |= {
            os.path.relpath(os.path.join(directory, name), path): read_actual_file_state(os.path.join(directory, name))
            for name in names
        }
    return found
