#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Report available package upgrades and services that need a restart."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _package_status
short_description: Report available package upgrades and services that need a restart
author: The holdfast.persistence authors (@holdfast)
description:
  - Compares the installed versions with the candidates in the host's APT package lists.
options:
  programs:
    description: Services to inspect.
    type: list
    elements: dict
    required: true
    suboptions:
      name:
        description: Name of the systemd unit whose main process is inspected. If O(programs[].pid_file) is set, this is only a display
          name.
        type: str
        required: true
      packages:
        description: Packages that provide the service. Packages that are not installed are ignored.
        type: list
        elements: str
        required: true
      pid_file:
        description: PID file of a process to inspect instead of the unit's main process. The PID must be on the first line.
        type: path
  upgrades:
    description: Whether to check for newer packages. If V(false), only services that need a restart are reported.
    type: bool
    default: true
"""

EXAMPLES = r"""
# Private module.
"""

import os
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.host.apt.policy import (
    PackagedService,
    RunningProcess,
    describe_upgrades,
    find_restart_reasons,
    parse_apt_cache_policy,
    parse_boot_time,
    parse_process_start_time,
)
from ..module_utils.host.files.content import read_text
from ..module_utils.module_runner import run_module

DELETED = " (deleted)"


def run_command(module: AnsibleModule, *command: str) -> str:
    """Run a command and return its output. Fail the module on error."""
    path = module.get_bin_path(command[0], required=True)
    _code, out, _err = module.run_command([path, *command[1:]], environ_update={"LC_ALL": "C"}, check_rc=True)
    return out


def find_main_pid(module: AnsibleModule, unit: str, pid_file: str | None) -> int:
    """Return the service's PID, or 0 if it is not running."""
    if pid_file:
        lines = read_text(pid_file).split()
        return int(lines[0]) if lines and lines[0].isdigit() else 0
    return int(run_command(module, "systemctl", "show", "--property=MainPID", "--value", unit).strip() or 0)


def read_process_info(pid: int) -> RunningProcess | None:
    """Read process details from /proc. Return None if the process is not running."""
    try:
        path = os.readlink(f"/proc/{pid}/exe")
        stat = read_text(f"/proc/{pid}/stat")
        started = parse_process_start_time(stat, parse_boot_time(read_text("/proc/stat")), os.sysconf("SC_CLK_TCK"))
        place = path.removesuffix(DELETED)
        here = os.stat(f"/proc/{pid}/exe")
    except (FileNotFoundError, ProcessLookupError, ValueError):
        return None
    try:
        on_disk = os.stat(place)
        replaced = path.endswith(DELETED) or (on_disk.st_dev, on_disk.st_ino) != (here.st_dev, here.st_ino)
    except FileNotFoundError:
        replaced = True
    return RunningProcess(place, replaced, started)


def read_package_install_time(package: str) -> float:
    """Return a package's unpack time, based on the mtime of its dpkg file list, or 0 if it is not installed."""
    try:
        return os.stat(f"/var/lib/dpkg/info/{package}.list").st_mtime
    except FileNotFoundError:
        return 0.0


def run(module: AnsibleModule) -> dict[str, Any]:
    """Inspect the packages and processes, and return the module result."""
    found = module.params["programs"]
    names = sorted({name for item in found for name in item["packages"]})
    packages = []
    if names and module.params["upgrades"]:
        packages = parse_apt_cache_policy(run_command(module, "apt-cache", "policy", *names))
    programs = [
        PackagedService(
            item["name"],
            tuple(item["packages"]),
            read_process_info(pid) if (pid := find_main_pid(module, item["name"], item["pid_file"])) else None,
            {name: read_package_install_time(name) for name in item["packages"]},
        )
        for item in found
    ]
    old = [(program.name, find_restart_reasons(program)) for program in programs]
    return {
        "changed": False,
        "newer": [package.name for package in packages if package.has_upgrade],
        "outdated": sorted({name for name, lines in old if lines}),
        "reasons": [*describe_upgrades(packages), *(line for _name, lines in old for line in lines)],
    }


def main() -> None:
    """Run the module."""
    argument_spec = {
        "programs": {
            "type": "list",
            "elements": "dict",
            "required": True,
            "options": {
                "name": {"type": "str", "required": True},
                "packages": {"type": "list", "elements": "str", "required": True},
                "pid_file": {"type": "path"},
            },
        },
        "upgrades": {"type": "bool", "default": True},
    }
    run_module(run, argument_spec, {})


if __name__ == "__main__":
    main()
