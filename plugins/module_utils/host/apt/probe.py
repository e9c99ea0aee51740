# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check that apt could install packages, or unpack one, without changing the host's sources, package lists or cache."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

from ..process import run, run_to_completion
from . import availability, source_files, versions
from .policy import parse_policy_versions

LISTS = "/var/lib/apt/lists"


def check_package_availability(
    packages: list[str], release: str, suite: str, suite_packages: list[str], source: str
) -> dict[str, Any]:
    """Return the `unavailable`, `candidates` and `source_error` results for the _host_probe module.

    suite, unless empty, is added to the sources of the release, and suite_packages are pinned to it. source is the content of
    source_files.PACKAGE_SOURCE. Raises OSError, and LookupError if no source serves the release.
    """
    additional = source_files.render_source_and_pin_files(release, suite, suite_packages) if suite else {}
    stack = [*versions.PACKAGES.values(), *(f"postgresql-{major}" for major in versions.POSTGRESQL_MAJORS)]
    with tempfile.TemporaryDirectory(prefix="holdfast-apt-") as directory:
        _create_apt_sandbox(directory, {**additional, source_files.PACKAGE_SOURCE: source})
        # If signature verification fails, apt keeps its existing lists, which may have been verified with a different key.
        for path in _find_package_indexes(directory) if source else ():
            os.unlink(path)
        updated = _run_apt(directory, "apt-get", "update", "-qq")
        update_error = availability.find_first_apt_error(f"{updated.stderr}\n{updated.stdout}")
        if source and not _find_package_indexes(directory):
            return {"source_error": " ".join(updated.stderr.split()) or "no package list for this architecture"}
        offered = parse_policy_versions(
            _run_apt(directory, "apt-cache", "policy", *packages, *stack).stdout, "Candidate"
        )
        # --print-uris downloads and installs nothing. --simulate gives the same answer, but takes three times as long.
        plan = _run_apt(directory, "apt-get", "install", "--print-uris", "--yes", "--no-install-recommends", *packages)
    conflicts = availability.summarize_install_failure(f"{plan.stdout}\n{plan.stderr}") if plan.returncode else ""
    unavailable = availability.list_unavailable_packages(
        [name for name in packages if name not in offered], update_error, conflicts
    )
    return {
        "unavailable": [asdict(one) for one in unavailable],
        "candidates": {name: offered[name] for name in stack if name in offered},
    }


def _find_package_indexes(directory: str) -> list[str]:
    """Return the package lists of source_files.PACKAGE_SOURCE that apt has downloaded."""
    listed = _run_apt(
        directory, "apt-get", "indextargets", "--format", "$(SOURCESENTRY) $(FILENAME)", "Created-By: Packages"
    )
    entry = f"/{os.path.basename(source_files.PACKAGE_SOURCE)}:"
    return [line.split()[-1] for line in listed.stdout.splitlines() if entry in line]


def unpack_package(package: str, root: str) -> None:
    """Extract a package and its missing dependencies into a directory. Raises OSError."""
    with tempfile.TemporaryDirectory(prefix="holdfast-apt-") as directory:
        _create_apt_sandbox(directory, {})
        updated = _run_apt(directory, "apt-get", "update", "-qq")
        done = _run_apt(directory, "apt-get", "install", "--download-only", "--yes", "--no-install-recommends", package)
        if done.returncode:
            raise OSError(f"Cannot download {package}: {updated.stderr}{done.stderr}".strip())
        for archive in Path(directory, "cache/archives").glob("*.deb"):
            run("dpkg-deb", "--extract", str(archive), root)


def _create_apt_sandbox(directory: str, additional: Mapping[str, str]) -> None:
    for name in ("sources.list.d", "preferences.d", "lists/partial", "cache/archives/partial"):
        os.makedirs(f"{directory}/{name}")
    # Copy the host's lists with their timestamps so that apt downloads only updates. Skip translations, which apt would index.
    for source in (f"{source_files.APT}/sources.list.d", f"{source_files.APT}/preferences.d", LISTS):
        for path in Path(source).glob("*"):
            if path.is_file() and path.name != "lock" and "_i18n_" not in path.name:
                shutil.copy2(path, f"{directory}/{path.parent.name}")
    for name, content in additional.items():
        with open(os.path.join(directory, os.path.relpath(name, source_files.APT)), "w", encoding="utf-8") as stream:
            stream.write(content)


def _run_apt(directory: str, program: str, *arguments: str) -> CompletedProcess[str]:
    options = {
        "Dir::State::Lists": f"{directory}/lists",
        "Dir::Cache": f"{directory}/cache",
        "Dir::Etc::SourceParts": f"{directory}/sources.list.d",
        "Dir::Etc::PreferencesParts": f"{directory}/preferences.d",
        "Acquire::Languages": "none",
        # The apt sandbox user cannot write to the temporary directory.
        "APT::Sandbox::User": "root",
        # The host's hooks must not run for temporary lists.
        "APT::Update::Post-Invoke": "",
        "APT::Update::Post-Invoke-Success": "",
    }
    settings = [part for name, value in options.items() for part in ("-o", f"{name}={value}")]
    return run_to_completion([program, *settings, *arguments], env={**os.environ, "LC_ALL": "C"})
