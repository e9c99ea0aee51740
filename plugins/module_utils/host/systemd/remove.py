# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Stop units and delete files on this host."""

from __future__ import annotations

import os
import shutil
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..files import mounts
from ..teardown import UnitState, format_removal_diff, parse_unit_states, validate_removal_paths

PROPERTIES = "Id,LoadState,ActiveState,UnitFileState"


def run_systemctl(module: AnsibleModule, *arguments: str) -> str:
    """Run systemctl and return its output. Fail the module on error."""
    _code, out, _err = module.run_command([module.get_bin_path("systemctl", required=True), *arguments], check_rc=True)
    return out


def read_unit_states(module: AnsibleModule, names: list[str]) -> list[UnitState]:
    """Return the state of the units, in the order of names."""
    if not names:
        return []
    found = parse_unit_states(run_systemctl(module, "show", f"--property={PROPERTIES}", *names))
    return [found[name] for name in names if name in found]


def has_content_to_remove(path: str) -> bool:
    """Return whether the path exists and is not an empty mount point."""
    if not os.path.lexists(path):
        return False
    return not os.path.ismount(path) or bool(os.listdir(path))


def count_files_and_bytes(path: str) -> tuple[int, int]:
    """Return the number of files under a path and their total size in bytes."""
    if os.path.islink(path) or not os.path.isdir(path):
        return 1, os.lstat(path).st_size
    sizes = [
        get_file_size(os.path.join(directory, name))
        for directory, _directories, names in os.walk(path)
        for name in names
    ]
    return len(sizes), sum(sizes)


def get_file_size(path: str) -> int:
    """Return a file's size in bytes, or 0 if a running server has just deleted it."""
    try:
        return os.lstat(path).st_size
    except FileNotFoundError:
        return 0


def remove_path(path: str) -> None:
    """Delete a file or directory, or empty a mount point. Raises OSError."""
    if os.path.islink(path) or not os.path.isdir(path):
        os.unlink(path)
    elif os.path.ismount(path):
        for name in os.listdir(path):
            remove_path(os.path.join(path, name))
    else:
        shutil.rmtree(path)


def remove_empty_drop_in_directory(path: str) -> None:
    """Delete a unit's drop-in directory if it is empty."""
    directory = os.path.dirname(path)
    if directory.endswith(".d") and os.path.dirname(directory) == "/etc/systemd/system" and not os.listdir(directory):
        os.rmdir(directory)


def stop_units_and_delete_paths(module: AnsibleModule, units: list[UnitState], paths: list[str]) -> None:
    """Stop and disable the units, then delete the paths."""
    for unit in units:
        if unit.is_running:
            run_systemctl(module, "stop", unit.name)
        if unit.is_enabled:
            run_systemctl(module, "disable", unit.name)
    for path in paths:
        remove_path(path)
        remove_empty_drop_in_directory(path)
    if any(path.startswith("/etc/systemd/") for path in paths):
        run_systemctl(module, "daemon-reload")
    failed = [unit.name for unit in units if unit.active == "failed"]
    if failed:
        run_systemctl(module, "reset-failed", *failed)


def remove_units_and_paths(module: AnsibleModule, names: list[str], wanted: list[str]) -> dict[str, Any]:
    """Stop and disable units, delete paths and return `changed` and `diff`. Raises OperationError and OSError."""
    checked = validate_removal_paths(wanted, [mount.path for mount in mounts.read_mounts()]) if wanted else []
    units = [unit for unit in read_unit_states(module, names) if unit.load != "not-found" or unit.is_running]
    paths = [path for path in checked if has_content_to_remove(path)]
    before = format_removal_diff(units, {path: count_files_and_bytes(path) for path in paths}) if module._diff else ""
    if not module.check_mode:
        stop_units_and_delete_paths(module, units, paths)
    return {
        "changed": bool(paths) or any(unit.is_running or unit.is_enabled for unit in units),
        "diff": {"before": before, "after": "", "before_header": "on this host", "after_header": "after removal"},
    }
