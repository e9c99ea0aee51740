# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that renders templates, bundles agent code and runs _service_apply."""

from __future__ import annotations

import json
import time
from pathlib import Path

from ansible.errors import AnsibleActionFail

from ..lookup._template import render_template
from ..module_utils.errors import OperationError
from ..module_utils.host.agents.layout import VERSION, get_install_path, render_launcher_script
from ..module_utils.host.files.reconcile import END_OF_CONTENT
from ..modules._service import DOCUMENTATION
from ..plugin_utils import run_state
from ..plugin_utils.agents import bundle
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.secrets.resolver import SecretResolver
from ..plugin_utils.service_action import ServiceDeployAction

UNITS = "/etc/systemd/system"
ARGUMENTS = parse_argument_spec(DOCUMENTATION)


class ActionModule(ServiceDeployAction):
    """Prepares everything on the controller, so that the host runs one module."""

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(ARGUMENTS)
        arguments = {name: flatten_enabled_entries(options[name]) for name in ("files", "units")}
        arguments |= {name: list(options[name]) for name in ("absent_units", "absent_paths")}
        arguments |= {"kernel_settings": dict(options["kernel_settings"]), "programs": []}
        try:
            for program in flatten_enabled_entries(options["programs"]):
                present = program.get("state", "present") == "present"
                add_helper_arguments(
                    arguments, SecretResolver(self._loader, task_vars).resolve_refs(program) if present else program
                )
        except OperationError as error:
            raise AnsibleActionFail(str(error)) from None
        arguments["files"] = [self._render_file_content(file) for file in arguments["files"]]
        host, start = self._task.delegate_to or task_vars["inventory_hostname"], time.time()
        result = self.apply_service_request(arguments, task_vars, options["compare_saved"])
        for name, unit in result.get("units", {}).items():
            if (
                "restart" in unit["actions"]
                and not self._task.check_mode
                and run_state.record_disruption_start(host, name, start)
            ):
                run_state.record_disruption_end(host, name)
        return result

    def _render_file_content(self, entry):
        file = {key: value for key, value in entry.items() if key not in ("template", "vars", "src", "lines")}
        if "template" in entry:
            file["content"] = render_template(
                self._templar, self._find_needle("templates", entry["template"]), entry.get("vars", {})
            )
        elif "src" in entry:
            file["content"] = Path(self._find_needle("files", entry["src"])).read_text(encoding="utf-8")
        elif "lines" in entry:
            file["content"] = "".join(f"{line}\n" for line in entry["lines"])
        if file.get("content"):
            file["content"] = f"{file['content']}{END_OF_CONTENT}"
        return file


def flatten_enabled_entries(listed):
    """Flatten a list by one level and drop the entries whose only_if is false."""
    flat = [entry for item in listed for entry in (item if isinstance(item, list) else [item])]
    return [{key: entry[key] for key in entry if key != "only_if"} for entry in flat if entry.get("only_if", True)]


def add_helper_arguments(arguments, program):
    """Add an agent's code, files and units to the _service_apply arguments. Raises OperationError."""
    name, command, units = program["name"], program.get("command"), bundle.read_unit_files(program["name"])
    files = [*program.get("files", ()), *({"path": f"{UNITS}/{unit}", "content": text} for unit, text in units.items())]
    if "settings" in program:
        files.append(
            {
                "path": program.get("settings_file", f"/etc/holdfast/{name}.json"),
                "content": json.dumps(program["settings"], indent=4, sort_keys=True) + "\n",
                "owner": program.get("user", "root"),
                "mode": "0600",
                "sensitive": program.get("sensitive", False),
            }
        )
    if command:
        files.append({"path": command, "content": render_launcher_script(name), "mode": "0755"})
    paths = [file["path"] for file in files]
    if program.get("state", "present") == "absent":
        arguments["programs"].append({"name": name})
        arguments["absent_units"] += units
        arguments["absent_paths"] += paths
        return
    arguments["programs"].append({"name": name, "files": bundle.build_bundle(name)})
    arguments["files"] += files
    if units:
        first, *others = units
        # A service must also restart when its code or settings change. Timers and path units depend only on their unit files.
        loaded = (UNITS, "/etc/holdfast/", get_install_path(name)) if first.endswith(".service") else (UNITS,)
        restart_on = [path for path in (*paths, f"{get_install_path(name)}/{VERSION}") if path.startswith(loaded)]
        arguments["units"].append({"name": first, "enabled": True, "restart_on": restart_on, "starts": others})
