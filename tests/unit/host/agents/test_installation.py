# SPDX-License-Identifier: Apache-2.0
"""Test comparing an installed program directory with the collection."""

from __future__ import annotations

from collections.abc import Mapping

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents import installation, layout
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files.state import ActualFileState

PATH = layout.get_install_path("example")


def build_files(version: str = "0.2.0", text: str = "one") -> dict[str, str]:
    """The files of a program."""
    files = {"__main__.py": layout.render_main_module("example"), "example.py": text}
    return {**files, layout.VERSION: layout.render_version_file(version, files)}


def install(files: Mapping[str, str], owner: str = "root", mode: int = 0o644) -> installation.InstalledHelper:
    """A build of these files."""
    return installation.InstalledHelper(
        True, {path: ActualFileState("file", text.encode(), owner, owner, mode) for path, text in files.items()}
    )


def compare(build: installation.InstalledHelper) -> installation.HelperStatus:
    return installation.compare_installed_helper(
        "example", PATH, build_files(), installation.summarize_installed_helper(build)
    )


def test_matching_build_is_current() -> None:
    assert compare(install(build_files())).state == "current"
    assert installation.format_helper_diff(PATH, build_files(), install(build_files())) == ""


def test_absent_build_is_missing() -> None:
    found = compare(installation.InstalledHelper())
    assert (found.state, found.version, found.found) == ("missing", "", f"{PATH} is missing")


@pytest.mark.parametrize(
    "other", [build_files("0.1.9"), build_files("0.3.0"), build_files(text="another build of the same version")]
)
def test_intact_build_of_another_version_is_outdated(other: dict[str, str]) -> None:
    found = compare(install(other))
    assert (found.state, found.version) == ("outdated", other[layout.VERSION].strip())
    assert found.found == f"version {found.version}"
    assert found.wanted == build_files()[layout.VERSION].strip()


@pytest.mark.parametrize(
    ("build", "said"),
    [
        (install({**build_files(), "example.py": "edited"}), "example.py content differs"),
        (install({**build_files("0.1.9"), "example.py": "edited"}), "example.py content differs"),
        (
            install({path: text for path, text in build_files().items() if path != "example.py"}),
            "example.py is missing",
        ),
        (install({path: text for path, text in build_files().items() if path != "VERSION"}), "VERSION is missing"),
        (install({**build_files(), "VERSION": ""}), "VERSION content differs"),
        (install({**build_files(), "more.py": ""}), "more.py is an unexpected file"),
        (install(build_files(), owner="postgres"), "example.py is owned by postgres:postgres, not root:root"),
        (install(build_files(), mode=0o666), "example.py has mode 0666, not 0644"),
    ],
)
def test_modified_build_is_altered(build: installation.InstalledHelper, said: str) -> None:
    found = compare(build)
    assert found.state == "altered"
    assert said in found.found
    assert installation.format_helper_diff(PATH, build_files(), build) != ""


def test_digest_distinguishes_names_from_contents() -> None:
    assert layout.compute_helper_digest({"a": "bc"}) != layout.compute_helper_digest({"ab": "c"})
    assert layout.compute_helper_digest({"a": "b", "VERSION": "1"}) == layout.compute_helper_digest(
        {"a": "b", "VERSION": "2"}
    )
