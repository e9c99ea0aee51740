# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The arguments of the `_service_apply` module, saved on a host so that one process can compare them all with its state.

A saved request has digests instead of file contents, and therefore no secrets. It is an optional cache: without it, each task runs its own
module. plugin_utils/service_action.py is the controller's side.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
from collections.abc import Iterator, Mapping
from typing import Any

from ...bytecode import create_private_directory
from ..files.content import read_text, replace_file
from ..files.observe import read_actual_file_state
from ..files.reconcile import END_OF_CONTENT
from .observe import read_installed_helper

# Only root can create entries in /run, and a reboot empties it.
DIRECTORY = "/run/holdfast-requests"


def compute_json_digest(value: object) -> str:
    """Return the SHA-256 digest of a value's JSON representation."""
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()


def save_module_params(params: Mapping[str, Any]) -> None:
    """Save the module's validated parameters, replacing those that the same task saved before."""
    files = [
        file
        if file["content"] is None
        else {**file, "content": compute_json_digest(file["content"].removesuffix(END_OF_CONTENT))}
        for file in params["files"]
    ]
    programs = [{**program, "files": compute_json_digest(program["files"])} for program in params["programs"]]
    # A health check can contain a password, and runs only before a restart.
    units = [{**unit, "guard": []} for unit in params["units"]]
    request = {**params, "files": files, "programs": programs, "units": units}
    with contextlib.suppress(OSError):
        if create_private_directory(DIRECTORY):
            replace_file(os.path.join(DIRECTORY, params["request"]["task"]), json.dumps(request), mode=0o600)


def load_saved_module_params() -> Iterator[dict[str, Any]]:
    """Yield the saved parameters whose files and programs still have the requested content, with that content filled in."""
    for name in sorted(os.listdir(DIRECTORY)) if create_private_directory(DIRECTORY) else ():
        try:
            saved = json.loads(read_text(os.path.join(DIRECTORY, name)))
            files = [_load_file_content(file) for file in saved["files"]]
            programs = [_load_helper_files(program) for program in saved["programs"]]
        except (OSError, LookupError, ValueError):
            continue
        yield {**saved, "files": files, "programs": programs}


def _load_file_content(file: dict[str, Any]) -> dict[str, Any]:
    if file["content"] is None:
        return file
    return {
        **file,
        "content": _require_matching_digest(read_actual_file_state(file["path"]).content.decode(), file["content"])
        + END_OF_CONTENT,
    }


def _load_helper_files(program: dict[str, Any]) -> dict[str, Any]:
    found = {path: file.content.decode() for path, file in read_installed_helper(program["name"]).files.items()}
    return {**program, "files": _require_matching_digest(found, program["files"])}


def _require_matching_digest(content: Any, digest: str) -> Any:
    if compute_json_digest(content) != digest:
        raise ValueError("the content has changed")
    return content
