# SPDX-License-Identifier: Apache-2.0
"""The declared requirements agree with what the code imports and with the releases that are tested."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight.controller import (
    NEWEST_ANSIBLE_CORE,
    OLDEST_ANSIBLE_CORE,
)
from support.ansible_releases import RELEASES

ROOT = Path(__file__).resolve().parents[2]
OLDEST = ".".join(map(str, OLDEST_ANSIBLE_CORE))
# Import names that the ansible-core package provides or installs.
ANSIBLE_CORE = {"ansible", "jinja2", "yaml"}
# Filters that need a package that ansible-core does not install.
FILTER_PACKAGES = {"json_query": "jmespath", "password_hash": "passlib", "ipaddr": "netaddr"}


def requirements(file: str) -> dict[str, str]:
    """Return the version specifier of each package in a requirements file."""
    return dict(re.findall(r"^([\w-]+)(?:\[\w+\])?(\S*)$", (ROOT / file).read_text(encoding="utf-8"), re.MULTILINE))


def imported_packages(files: Iterable[Path]) -> set[str]:
    """Return the third-party packages that Python files import."""
    return {name.partition(".")[0] for file in files for name in imports(file)} - {
        "ansible_collections",
        *sys.stdlib_module_names,
    }


def imports(file: Path) -> Iterator[str]:
    """Yield the modules that a Python file imports by absolute name."""
    for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            yield node.module


def test_requirements_list_what_the_controller_imports() -> None:
    # Modules and module_utils run on the hosts, where the roles install their libraries.
    plugins = [path for path in (ROOT / "plugins").iterdir() if path.name not in ("modules", "module_utils")]
    imported = imported_packages(file for directory in plugins for file in directory.rglob("*.py"))
    files = [file for top in ("roles", "playbooks") for glob in ("*.yml", "*.j2") for file in (ROOT / top).rglob(glob)]
    words = {word for file in files for word in re.findall(r"\|\s*(?:\w+\.)*(\w+)", file.read_text(encoding="utf-8"))}
    for_filters = {package for name, package in FILTER_PACKAGES.items() if name in words}
    assert requirements("requirements.txt").keys() == {"ansible-core"} | (imported - ANSIBLE_CORE) | for_filters


def test_every_pin_is_locked() -> None:
    pins = requirements("requirements-dev.txt")
    locked = (ROOT / "tools/requirements.lock").read_text(encoding="utf-8")
    assert pins
    assert [name for name, version in pins.items() if f"\n{name.lower()}{version} " not in locked] == []


def test_preflight_knows_which_releases_are_tested() -> None:
    pinned = requirements("requirements-dev.txt")["ansible-core"].removeprefix("==").rpartition(".")[0]
    (major, oldest), (_major, newest) = OLDEST_ANSIBLE_CORE, NEWEST_ANSIBLE_CORE
    tested = [pinned, *(release.core for release in RELEASES)]
    assert tested == [f"{major}.{minor}" for minor in range(oldest, newest + 1)]


def test_the_collection_requires_the_oldest_tested_release_without_an_upper_bound() -> None:
    runtime = yaml.safe_load((ROOT / "meta/runtime.yml").read_text(encoding="utf-8"))
    assert runtime["requires_ansible"] == f">={OLDEST}.0"
    assert requirements("requirements.txt")["ansible-core"] == f">={OLDEST}"


@pytest.mark.parametrize("path", sorted((ROOT / "roles").glob("*/meta/main.yml")), ids=lambda path: path.parts[-3])
def test_roles_require_the_oldest_tested_release(path: Path) -> None:
    assert yaml.safe_load(path.read_text(encoding="utf-8"))["galaxy_info"]["min_ansible_version"] == OLDEST
