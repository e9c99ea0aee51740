# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read the collection's version, agent source code and systemd units on the controller."""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path

import yaml

from ...module_utils.host.agents.layout import VERSION, render_main_module, render_version_file, to_module_name
from .imports import NAMESPACE, ScriptDependencies, build_import_error, find_script_dependencies

ROOT = Path(__file__).absolute().parents[3]
UNIT_TYPES = ("path", "timer", "service")


@cache
def read_collection_file(path: str) -> str | None:
    """Return the content of a collection file, or None if it does not exist."""
    try:
        return (ROOT / path).read_text(encoding="utf-8")
    except (FileNotFoundError, NotADirectoryError):
        return None


@cache
def read_collection_version() -> str:
    """Return the collection version from MANIFEST.json if installed, or from galaxy.yml in a checkout."""
    manifest = read_collection_file("MANIFEST.json")
    if manifest is not None:
        return str(json.loads(manifest)["collection_info"]["version"])
    return str(yaml.safe_load(read_collection_file("galaxy.yml") or "")["version"])


def find_agent_source(name: str) -> str:
    """Return the path of an agent's source file. Raises OperationError unless exactly one role provides it."""
    pattern = f"roles/*/files/{to_module_name(name)}.py"
    found = sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob(pattern))
    if len(found) != 1:
        places = ", ".join(found) or "none"
        raise build_import_error(
            f"Helper {name}",
            f"must have exactly one source file matching {pattern}; found {places}",
            "Correct its name",
        )
    return found[0]


def read_unit_files(name: str) -> dict[str, str]:
    """Return an agent's unit files by name, with path and timer units first."""
    directory = Path(find_agent_source(name)).parent
    found = {f"{name}.{kind}": read_collection_file(f"{directory}/{name}.{kind}") for kind in UNIT_TYPES}
    return {unit: text for unit, text in found.items() if text is not None}


@cache
def find_agent_dependencies(name: str) -> ScriptDependencies:
    """Return the code that an agent imports. Raises OperationError."""
    return find_script_dependencies(find_agent_source(name), read_collection_file)


@cache
def build_bundle(name: str) -> dict[str, str]:
    """Return the files in an agent's directory by relative path. Raises OperationError."""
    # Use a regular package so that another package of the same name on the host cannot shadow it.
    top = {f"{NAMESPACE[0]}/__init__.py": "# Written by Ansible (holdfast.persistence).\n"}
    code = {"/".join([*NAMESPACE, path]): text for path, text in find_agent_dependencies(name).files.items()}
    files = {
        "__main__.py": render_main_module(name),
        f"{to_module_name(name)}.py": read_collection_file(find_agent_source(name)) or "",
        **top,
        **code,
    }
    return {**files, VERSION: render_version_file(read_collection_version(), files)}
