# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read unit files, and record which file contents each running unit has loaded."""

from __future__ import annotations

import glob
import hashlib
import os
from dataclasses import replace

from ..files.content import read_text, replace_file
from .unit import SEARCH_PATH, FileFingerprint, LoadedFileDigests, UnitStatus, has_unloaded_files, list_unit_file_names

RECORDS = "/run/holdfast/units"


def read_file_fingerprint(path: str) -> FileFingerprint:
    """Return a file's digest and ctime. Raises IsADirectoryError for a directory."""
    try:
        with open(path, "rb") as stream:
            digest = hashlib.file_digest(stream, "sha256").hexdigest()
            return FileFingerprint(digest, os.fstat(stream.fileno()).st_ctime)
    except FileNotFoundError:
        return FileFingerprint()


def find_unit_files(name: str) -> tuple[list[str], list[str]]:
    """Return the resolved paths of (unit files, drop-ins) in systemd's order of precedence."""
    fragments, drop_ins = [], []
    for own in list_unit_file_names(name):
        for directory in SEARCH_PATH:
            path = os.path.join(directory, own)
            if os.path.isfile(path):
                fragments.append(os.path.realpath(path))
            drop_ins += [os.path.realpath(file) for file in sorted(glob.glob(os.path.join(path + ".d", "*.conf")))]
    return fragments, [path for path in drop_ins if path != os.devnull]


def resolve_unit_file_symlinks(status: UnitStatus) -> UnitStatus:
    """Return the unit status with symlinks in its paths resolved."""
    return replace(
        status,
        fragment=os.path.realpath(status.fragment) if status.fragment else "",
        drop_ins=tuple(os.path.realpath(path) for path in status.drop_ins),
    )


def needs_daemon_reload(status: UnitStatus, name: str) -> bool:
    """Return whether the unit files on disk differ from those systemd has loaded."""
    return status.need_daemon_reload or has_unloaded_files(status, *find_unit_files(name))


def get_loaded_digests_path(name: str) -> str:
    """Return the path of a unit's record."""
    return os.path.join(RECORDS, name + ".json")


def read_loaded_digests(name: str) -> LoadedFileDigests | None:
    """Return a unit's record, or None if it is missing or invalid."""
    return LoadedFileDigests.from_json(read_text(get_loaded_digests_path(name)))


def write_loaded_digests(name: str, record: LoadedFileDigests | None) -> None:
    """Write a unit's record atomically, or delete it if `record` is None."""
    path = get_loaded_digests_path(name)
    if record is None:
        if os.path.exists(path):
            os.unlink(path)
        return
    os.makedirs(RECORDS, mode=0o700, exist_ok=True)
    replace_file(path, record.to_json(), mode=0o600)
