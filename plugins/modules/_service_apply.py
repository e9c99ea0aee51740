#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that installs helper programs, writes files and manages units in one execution."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _service_apply
short_description: Deploy a service's helper programs, files and systemd units
author: The holdfast.persistence authors (@holdfast)
description:
  - Called by the M(holdfast.persistence._service) action, which prepares the code and files. Do not call this module directly.
  - C(/usr/local/lib/holdfast/programs/NAME) is a symbolic link to the current version of the program. Versions are stored next to the link.
    The link is updated only after a new version has been fully written and compiled, so a service never starts from a partial installation.
options:
  programs:
    description: Helper programs to install or remove.
    type: list
    elements: dict
    default: []
    suboptions:
      name: {description: Name of the program., type: str, required: true}
      files:
        description: File contents, keyed by path relative to the program directory. An empty dictionary deletes the program.
        type: dict
        default: {}
  files:
    description: Files and directories to manage. Missing parent directories are created with owner root and mode 0755.
    type: list
    elements: dict
    default: []
    suboptions:
      path: {description: Absolute path., type: path, required: true}
      content: {description: "File content. If omitted, a directory is created instead. Any trailing NUL byte is stripped.", type: str}
      owner: {description: Name of the user that owns the file., type: str, default: root}
      group: {description: Name of the group that owns the file. Defaults to the owner's name., type: str}
      mode: {description: "Permissions in octal. The default is V(0644), or V(0755) for a directory.", type: str}
      sensitive: {description: Whether to hide the content in diff output., type: bool, default: false}
      validate: {description: Command that validates the new file. C(%s) is replaced with the file path., type: list, elements: str}
  units:
    description: See O(holdfast.persistence._service#module:units).
    type: list
    elements: dict
    default: []
  kernel_settings:
    description: See O(holdfast.persistence._service#module:kernel_settings).
    type: dict
    default: {}
  absent_units:
    description: Units to stop and disable before other changes are applied.
    type: list
    elements: str
    default: []
  absent_paths:
    description: Paths to delete before new files are written.
    type: list
    elements: path
    default: []
  request:
    description: Save the other options on the host, for a later call with O(compare_saved).
    type: dict
    suboptions:
      task: {description: Digest of the task name., type: str, required: true}
      digest: {description: Digest of the other options., type: str, required: true}
  compare_saved:
    description: See O(holdfast.persistence._service#module:compare_saved).
    type: bool
    default: false
"""

EXAMPLES = r"""
# Private module.
"""

import compileall
import contextlib
import copy
import os
import shutil
import tempfile
from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.agents import service_requests
from ..module_utils.host.agents.installation import (
    FILE_MODE,
    InstalledHelper,
    find_file_differences,
    format_helper_diff,
)
from ..module_utils.host.agents.layout import DIRECTORY, VERSION, get_install_path
from ..module_utils.host.agents.observe import read_installed_helper
from ..module_utils.host.files.content import create_directories, fsync_path
from ..module_utils.host.files.observe import read_actual_file_state
from ..module_utils.host.files.reconcile import FILE_SPEC, parse_desired_file, reconcile_files
from ..module_utils.host.kernel.reconcile import reconcile_kernel_settings
from ..module_utils.host.polling import sleep
from ..module_utils.host.systemd.comments import is_comment_only_change
from ..module_utils.host.systemd.reconcile import read_unit_statuses, reconcile_unit, record_files_as_loaded
from ..module_utils.host.systemd.remove import remove_units_and_paths
from ..module_utils.host.systemd.unit import CTIME_RESOLUTION, UnitStatus

DIRECTORY_MODE = 0o755


def install_helper_build(name: str, files: Mapping[str, str]) -> None:
    """Write a new build and switch the program's symlink to it. On OSError, the old build remains in place."""
    create_directories(DIRECTORY, DIRECTORY_MODE)
    build = tempfile.mkdtemp(prefix=f".{name}.", dir=DIRECTORY)
    try:
        write_build_files(build, files)
        compileall.compile_dir(build, quiet=2, stripdir=build, prependdir=get_install_path(name))
        # Override the umask, because services running as other users must read these files.
        for directory, _directories, names in os.walk(build):
            os.chmod(directory, DIRECTORY_MODE)
            for each in names:
                os.chmod(os.path.join(directory, each), FILE_MODE)
            fsync_path(directory)
        link = f"{build}.link"
        os.symlink(os.path.basename(build), link)
        os.replace(link, get_install_path(name))
    except BaseException:
        shutil.rmtree(build)
        raise
    fsync_path(DIRECTORY)


def write_build_files(build: str, files: Mapping[str, str]) -> None:
    """Write the files of a build and flush each to disk."""
    for relative, content in files.items():
        path = os.path.join(build, relative)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as stream:
            os.fchmod(stream.fileno(), FILE_MODE)
            stream.write(content)
            stream.flush()
            os.fsync(stream.fileno())


def delete_unused_builds(name: str) -> None:
    """Delete unused builds."""
    for entry in read_installed_helper(name).unused_builds:
        path = os.path.join(DIRECTORY, entry)
        if os.path.islink(path):
            os.unlink(path)
        else:
            shutil.rmtree(path)


def is_helper_outdated(name: str, files: Mapping[str, str], build: InstalledHelper) -> bool:
    """Return whether a program differs from its desired state."""
    path = get_install_path(name)
    return bool(build.unused_builds or (find_file_differences(path, files, build) if files else os.path.islink(path)))


def reconcile_helpers(module: AnsibleModule) -> dict[str, Any]:
    """Reconcile the program directories and return their part of the result. Raises OperationError and OSError."""
    programs = {element["name"]: element["files"] for element in module.params["programs"]}
    builds = {name: read_installed_helper(name) for name in programs}
    if blockers := [build.blocker for build in builds.values() if build.blocker]:
        raise OperationError(f"{'; '.join(blockers)}. Nothing was changed.")
    changing = [name for name, files in programs.items() if is_helper_outdated(name, files, builds[name])]
    if not module.check_mode:
        for name in changing:
            if programs[name]:
                # A build that is missing differs in every file.
                if find_file_differences(get_install_path(name), programs[name], builds[name]):
                    install_helper_build(name, programs[name])
            elif os.path.islink(get_install_path(name)):
                os.unlink(get_install_path(name))
            delete_unused_builds(name)
    return {
        "changed": bool(changing),
        "replaced": changing,
        "diff": [
            {"prepared": format_helper_diff(get_install_path(name), programs[name], builds[name])} for name in changing
        ],
    }


def reconcile_units(
    module: AnsibleModule, pending: list[str], known: Mapping[str, UnitStatus] | None
) -> tuple[dict[str, Any], list[dict[str, Any]]]:
    """Return the result for each unit and the options of the deferred units. Raises OperationError and OSError."""
    results, deferred = {}, []
    enabled = [
        unit["name"] for unit in module.params["units"] if unit.get("enabled") and "enable" not in unit.get("defer", ())
    ]
    if pending and len(enabled) > 1 and not module.check_mode:
        # Each `enable` reloads all unit files, even if the unit is already enabled.
        # If this call fails, the per-unit call below reports the error.
        disabled = [name for name in enabled if module.run_command(["systemctl", "is-enabled", name])[0]]
        if disabled:
            module.run_command(["systemctl", "enable", *disabled], environ_update={"SYSTEMCTL_SKIP_SYSV": "1"})
    for unit in module.params["units"]:
        options = {name: value for name, value in unit.items() if name != "defer"}
        results[unit["name"]] = done = reconcile_unit(
            module, {**options, "pending": pending}, unit.get("defer", ()), known
        )
        # The later call waits for a unit that was started without blocking.
        starting = unit.get("defer") and unit.get("no_block") and done["state"] != "active" and not module.check_mode
        if done.get("deferred") or starting:
            deferred.append({**options, "no_block": False})
    return results, deferred


def ignore_comment_only_edits(module: AnsibleModule) -> set[str]:
    """Keep units from restarting or reloading for files in which only comments will change, and return those paths."""
    files = {file["path"]: file for file in module.params["files"]}
    exempt: set[str] = set()
    for unit in module.params["units"]:
        contents = {}
        for path in files.keys() & {*unit.get("restart_on", ()), *unit.get("reload_on", ())}:
            actual, content = read_actual_file_state(path), (parse_desired_file(files[path]).content or "").encode()
            if actual.kind == "file" and is_comment_only_change(path, actual.content, content):
                contents[path] = content
        if contents and not module.check_mode:
            record_files_as_loaded(module, unit["name"], contents)
        exempt.update(contents)
    return exempt


def run(module: AnsibleModule, known: Mapping[str, UnitStatus] | None = None) -> dict[str, Any]:
    """Remove absent units and paths, then apply programs, files, kernel settings and units. Raises OperationError and OSError.

    known has the statuses of units that were just read.
    """
    params = module.params
    removed = remove_units_and_paths(module, params["absent_units"], params["absent_paths"])
    directories = reconcile_helpers(module)
    exempt = ignore_comment_only_edits(module)
    files = reconcile_files(module, params["files"])
    kernel = reconcile_kernel_settings(module, params["kernel_settings"])
    if (files["changed"] or directories["changed"]) and params["units"]:
        # A file that changed just before its unit started would count as not loaded.
        sleep(CTIME_RESOLUTION)
    versions = [f"{get_install_path(name)}/{VERSION}" for name in directories["replaced"]]
    pending = [path for path in (*files["changed_paths"], *versions) if path not in exempt]
    units, deferred = reconcile_units(module, pending, known)
    changes = [part for part in (removed, kernel, *units.values()) if part["changed"]]
    return {
        "changed": bool(directories["changed"] or files["changed"] or changes),
        "changed_paths": files["changed_paths"],
        "replaced": directories["replaced"],
        "units": {name: {key: unit[key] for key in ("state", "actions", "reasons")} for name, unit in units.items()},
        "deferred": deferred,
        "is_settled": all(unit["is_settled"] for unit in units.values()),
        "diff": [*directories["diff"], *files["diff"], *(part["diff"] for part in changes)],
    }


def find_satisfied_saved_requests(module: AnsibleModule) -> dict[str, dict[str, Any]]:
    """Return the results of the saved requests that would do nothing, by digest."""
    requests, results = list(service_requests.load_saved_module_params()), {}
    names = {
        name for params in requests for unit in params["units"] for name in (unit["name"], *unit.get("starts", ()))
    }
    known = {}
    # One invalid name fails the whole call. Each request then reads its own units.
    with contextlib.suppress(OperationError):
        known = read_unit_statuses(module, sorted(names))
    for params in requests:
        trial = copy.copy(module)
        trial.params, trial.check_mode = params, True
        # The request's own task reports any error.
        with contextlib.suppress(OperationError, OSError):
            if not (result := run(trial, known))["changed"] and result["is_settled"]:
                results[params["request"]["digest"]] = result
    return results


class RedactedLogModule(AnsibleModule):
    """A module that logs only names to the journal, omitting code, settings and file contents."""

    def _log_invocation(self) -> None:
        names = [entry["name"] for entry in (*self.params["programs"], *self.params["units"])]
        self.log("Invoked for " + ", ".join([*names, *(file["path"] for file in self.params["files"])]))


def main() -> None:
    """Run the module."""
    program = {
        "name": {"type": "str", "required": True},
        "files": {"type": "dict", "default": {}},
    }
    request = {name: {"type": "str", "required": True} for name in ("task", "digest")}
    module = RedactedLogModule(
        argument_spec={
            "programs": {"type": "list", "elements": "dict", "default": [], "options": program},
            "files": {"type": "list", "elements": "dict", "default": [], "options": FILE_SPEC},
            "units": {"type": "list", "elements": "dict", "default": []},
            "kernel_settings": {"type": "dict", "default": {}},
            "absent_units": {"type": "list", "elements": "str", "default": []},
            "absent_paths": {"type": "list", "elements": "path", "default": []},
            "request": {"type": "dict", "options": request},
            "compare_saved": {"type": "bool", "default": False},
        },
        supports_check_mode=True,
    )
    try:
        result = run(module)
        if module.params["request"] and not module.check_mode:
            service_requests.save_module_params(module.params)
        if module.params["compare_saved"] and not result["changed"]:
            result["satisfied"] = find_satisfied_saved_requests(module)
        module.exit_json(**result)
    except (OperationError, OSError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
