# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that runs a holdfast-backup subcommand."""

from __future__ import annotations

import hashlib
import json

from ..modules._backup_command import DOCUMENTATION
from ..plugin_utils.ansible_adapter.actions import override_task_module
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ._background import ActionModule as InBackground

# The backup user can write here.
RESULT_DIRECTORY = "/run/holdfast/backup"


class ActionModule(InBackground):
    """Runs the task through the `command` module."""

    def run(self, tmp=None, task_vars=None):
        _spec, options = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        arguments = [json.dumps(one) if isinstance(one, dict) else str(one) for one in to_builtin(options["arguments"])]
        result_file = ""
        if options["identity"] and not self._task.check_mode:
            digest = hashlib.sha256(json.dumps(to_builtin(options["identity"]), sort_keys=True).encode()).hexdigest()
            result_file = f"{RESULT_DIRECTORY}/result-{digest[:16]}"
            arguments.insert(0, f"--result-file={result_file}")
        command = {"argv": ["holdfast-backup", *arguments, *(["--check"] if self._task.check_mode else [])]}
        if options["request"]:
            command["stdin"] = json.dumps(to_builtin(options["request"]))
        override_task_module(self, "ansible.builtin.command", command)
        result = super().run(tmp, task_vars)
        if result.get("failed") or result.get("rc"):
            return {
                "failed": True,
                "msg": result.get("stderr", "").strip() or result.get("msg", "holdfast-backup failed"),
            }
        output = json.loads(result["stdout"])
        if result_file:
            self._low_level_execute_command(f"rm -f {result_file}")
        changed = bool(output.get("changed", not output.get("skipped")))
        return {"changed": changed, "output": output, "warnings": output.get("task_warnings", [])}
