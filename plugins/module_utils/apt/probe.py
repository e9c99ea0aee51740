# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check that apt could install packages, or unpack one, without changing the host's sources, package lists or cache."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path
from subprocess import CompletedProcess

from ..running import finished, run
from . import availability, host

LISTS = "/var/lib/apt/lists"


def unavailable(
    packages: list[str], release: str, suite: str, suite_packages: list[str]
) -> list[availability.Unavailable]:
    """Return the packages that cannot be installed.

    suite, unless empty, is added to the sources of the Debian release, and suite_packages are pinned to it.
    Raises OSError, and LookupError if no source serves the release.
    """
    with tempfile.TemporaryDirectory(prefix="holdfast-apt-") as directory:
        _prepare(directory, host.desired_items(release, suite, suite_packages) if suite else {})
        updated = _apt(directory, "apt-get", "update", "-qq")
        unknown = availability.without_candidate(packages, _apt(directory, "apt-cache", "policy", *packages).stdout)
        # --print-uris downloads and installs nothing. --simulate gives the same answer, but takes three times as long.
        plan = _apt(directory, "apt-get", "install", "--print-uris", "--yes", "--no-install-recommends", *packages)
    conflicts = availability.conflicts(f"{plan.stdout}\n{plan.stderr}") if plan.returncode else ""
    return availability.evaluate(unknown, availability.complaint(f"{updated.stderr}\n{updated.stdout}"), conflicts)


def unpack(package: str, root: str) -> None:
    """Extract a package and the dependencies that the host lacks into a directory. Raises OSError."""
    with tempfile.TemporaryDirectory(prefix="holdfast-apt-") as directory:
        _prepare(directory, {})
        updated = _apt(directory, "apt-get", "update", "-qq")
        done = _apt(directory, "apt-get", "install", "--download-only", "--yes", "--no-install-recommends", package)
        if done.returncode:
            raise OSError(f"Cannot download {package}: {updated.stderr}{done.stderr}".strip())
        for archive in Path(directory, "cache/archives").glob("*.deb"):
            run("dpkg-deb", "--extract", str(archive), root)


def _prepare(directory: str, additional: Mapping[str, str]) -> None:
    for name in ("sources.list.d", "preferences.d", "lists/partial", "cache/archives/partial"):
        os.makedirs(f"{directory}/{name}")
    # With the host's lists and their time stamps, apt downloads only what is out of date. It would index any descriptions that it finds.
    for source in (f"{host.APT}/sources.list.d", f"{host.APT}/preferences.d", LISTS):
        for path in Path(source).glob("*"):
            if path.is_file() and path.name != "lock" and "_i18n_" not in path.name:
                shutil.copy2(path, f"{directory}/{path.parent.name}")
    for name, content in additional.items():
        with open(os.path.join(directory, os.path.relpath(name, host.APT)), "w", encoding="utf-8") as stream:
            stream.write(content)


def _apt(directory: str, program: str, *arguments: str) -> CompletedProcess[str]:
    options = {
        "Dir::State::Lists": f"{directory}/lists",
        "Dir::Cache": f"{directory}/cache",
        "Dir::Etc::SourceParts": f"{directory}/sources.list.d",
        "Dir::Etc::PreferencesParts": f"{directory}/preferences.d",
        "Acquire::Languages": "none",
        # apt's own user cannot write to the temporary directory.
        "APT::Sandbox::User": "root",
        # The host's hooks are meant for its own lists.
        "APT::Update::Post-Invoke": "",
        "APT::Update::Post-Invoke-Success": "",
    }
    settings = [part for name, value in options.items() for part in ("-o", f"{name}={value}")]
    return finished([program, *settings, *arguments], env={**os.environ, "LC_ALL": "C"})
