# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What differs between a program's folder as it is wished and as it is on a host. No I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ..files.state import DesiredFile, Found, compare, show
from .layout import VERSION, version_text

FILE_MODE = 0o644


@dataclass(frozen=True)
class Build:
    """A program's folder on a host.

    files: what is in it, by relative path, compiled code left out; others: names beside the folder that belong to no build in use,
    as a killed run leaves them; blocker: what stands in the folder's place and is not ours to replace, else empty.
    """

    exists: bool = False
    files: Mapping[str, Found] = field(default_factory=dict)
    others: tuple[str, ...] = ()
    blocker: str = ""


@dataclass(frozen=True)
class State:
    """How a program on a host compares with the collection's.

    state: `current`, `missing`, `outdated` (a whole build, but another one) or `altered` (some file is not as any build had it);
    version and wanted: what VERSION holds and should hold; found: that in words.
    """

    name: str
    state: str
    version: str
    wanted: str
    found: str


def desired_of(path: str, relative: str, content: str) -> DesiredFile:
    """Return the wish of one file of a program: everybody may read it, root alone may write it."""
    return DesiredFile(f"{path}/{relative}", content, "root", "root", FILE_MODE)


def differences(path: str, requested: Mapping[str, str], build: Build) -> dict[str, tuple[str, ...]]:
    """Return why each file differs, by relative path; a file that does not belong there differs too."""
    found = {
        relative: compare(desired_of(path, relative, content), build.files.get(relative, Found())).reasons
        for relative, content in requested.items()
    }
    found |= {relative: ("does not belong there",) for relative in build.files if relative not in requested}
    return {relative: reasons for relative, reasons in sorted(found.items()) if reasons}


def reported(build: Build) -> dict[str, Any]:
    """Return what a host tells of a build without its code, for state_of.

    version: what VERSION says; whole: whether that names exactly these files, and they are as installed; files: else the digest, owner,
    group and mode of each.
    """
    said = build.files[VERSION].content.decode(errors="replace").strip() if VERSION in build.files else ""
    contents = {relative: file.content.decode(errors="replace") for relative, file in build.files.items()}
    named = said != "" and version_text(said.split()[0], contents).strip() == said
    whole = named and not differences("", contents, build)
    files = {name: (_digest(file.content), file.owner, file.group, file.mode) for name, file in build.files.items()}
    return {"exists": build.exists, "version": said, "whole": whole, "files": {} if whole else files}


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def state_of(name: str, path: str, requested: Mapping[str, str], seen: Mapping[str, Any]) -> State:
    """Return how the program of a host compares with what the collection would install. Parameters: seen, of `told`."""
    wanted, said = requested[VERSION].strip(), seen["version"]
    if not seen["exists"]:
        return State(name, "missing", "", wanted, f"{path} is missing")
    if seen["whole"]:
        return State(name, "current" if said == wanted else "outdated", said, wanted, f"version {said}")
    digests = {relative: _digest(content.encode()) for relative, content in requested.items()}
    build = Build(
        files={each: Found("file", digest.encode(), *more) for each, (digest, *more) in seen["files"].items()}
    )
    differing = differences(path, digests, build)
    named = ", ".join(f"{relative} {' and '.join(reasons)}" for relative, reasons in differing.items())
    return State(name, "altered", said, wanted, f"{path}: {named}")


def diff_of(path: str, requested: Mapping[str, str], build: Build) -> str:
    """Return what installing the program changes, as a unified diff."""
    lines = []
    for relative, reasons in differences(path, requested, build).items():
        if relative in requested:
            desired, found = desired_of(path, relative, requested[relative]), build.files.get(relative, Found())
            lines.append(show(desired, found, compare(desired, found)))
        else:
            lines.append(f"# {path}/{relative} {reasons[0]}: deleted\n")
    lines += [f"# {name} beside {path} is of no build in use: deleted\n" for name in build.others]
    return "".join(lines)
