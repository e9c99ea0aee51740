# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compare an installed agent or command with the desired build. No I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ..files.state import ActualFileState, DesiredFileState, compare_file_states, format_file_diff
from .layout import VERSION, render_version_file

FILE_MODE = 0o644


@dataclass(frozen=True)
class InstalledHelper:
    """The installation directory of an agent or command.

    `files` is keyed by relative path and excludes bytecode. `unused_builds` lists sibling entries, such as those left by an interrupted
    run. `blocker` is an error message if an unmanaged file occupies the path.
    """

    exists: bool = False
    files: Mapping[str, ActualFileState] = field(default_factory=dict)
    unused_builds: tuple[str, ...] = ()
    blocker: str = ""


@dataclass(frozen=True)
class HelperStatus:
    """The state of an installed agent or command compared with the version in the collection.

    `state` is `current`, `missing`, `outdated` (an intact but different build) or `altered` (modified after installation).
    `version` and `wanted` are the actual and expected contents of VERSION. `found` is a human-readable description.
    """

    name: str
    state: str
    version: str
    wanted: str
    found: str


def build_desired_file(path: str, relative: str, content: str) -> DesiredFileState:
    """Return the desired state of a program file: world-readable, and writable only by root."""
    return DesiredFileState(f"{path}/{relative}", content, "root", "root", FILE_MODE)


def find_file_differences(
    path: str, requested: Mapping[str, str], build: InstalledHelper
) -> dict[str, tuple[str, ...]]:
    """Return the differences for each file, including unexpected files, keyed by relative path."""
    found = {
        relative: compare_file_states(
            build_desired_file(path, relative, content), build.files.get(relative, ActualFileState())
        ).reasons
        for relative, content in requested.items()
    }
    found |= {relative: ("is an unexpected file",) for relative in build.files if relative not in requested}
    return {relative: reasons for relative, reasons in sorted(found.items()) if reasons}


def summarize_installed_helper(build: InstalledHelper) -> dict[str, Any]:
    """Summarize a build for compare_installed_helper(), without the source code.

    `version` is the content of VERSION. `whole` is true if the files match its digest and have the expected ownership and mode.
    Otherwise, `files` lists the digest, owner, group and mode of each file.
    """
    version = build.files[VERSION].content.decode(errors="replace").strip() if VERSION in build.files else ""
    contents = {relative: file.content.decode(errors="replace") for relative, file in build.files.items()}
    has_matching_digest = version != "" and render_version_file(version.split()[0], contents).strip() == version
    is_intact = has_matching_digest and not find_file_differences("", contents, build)
    files = {
        name: (_compute_digest(file.content), file.owner, file.group, file.mode) for name, file in build.files.items()
    }
    return {"exists": build.exists, "version": version, "whole": is_intact, "files": {} if is_intact else files}


def _compute_digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def compare_installed_helper(
    name: str, path: str, requested: Mapping[str, str], summary: Mapping[str, Any]
) -> HelperStatus:
    """Compare an installed helper with the version in the collection. `summary` is the result of summarize_installed_helper()."""
    wanted, version = requested[VERSION].strip(), summary["version"]
    if not summary["exists"]:
        return HelperStatus(name, "missing", "", wanted, f"{path} is missing")
    if summary["whole"]:
        return HelperStatus(name, "current" if version == wanted else "outdated", version, wanted, f"version {version}")
    digests = {relative: _compute_digest(content.encode()) for relative, content in requested.items()}
    files = {
        each: ActualFileState("file", digest.encode(), *more) for each, (digest, *more) in summary["files"].items()
    }
    differing = find_file_differences(path, digests, InstalledHelper(files=files))
    named = ", ".join(f"{relative} {' and '.join(reasons)}" for relative, reasons in differing.items())
    return HelperStatus(name, "altered", version, wanted, f"{path}: {named}")


def format_helper_diff(path: str, requested: Mapping[str, str], build: InstalledHelper) -> str:
    """Return a unified diff between the installed and desired builds."""
    lines = []
    for relative, reasons in find_file_differences(path, requested, build).items():
        if relative in requested:
            desired, found = (
                build_desired_file(path, relative, requested[relative]),
                build.files.get(relative, ActualFileState()),
            )
            lines.append(format_file_diff(desired, found, compare_file_states(desired, found)))
        else:
            lines.append(f"# {path}/{relative} {reasons[0]}: deleted\n")
    lines += [f"# Deleted {name}, an unused build of {path}\n" for name in build.unused_builds]
    return "".join(lines)
