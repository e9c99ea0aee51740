# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that chooses the next step of an operation."""

from __future__ import annotations

import time
from pathlib import Path

from ansible.module_utils.common.yaml import yaml_dump
from ansible.plugins.action import ActionBase

from ..module_utils.errors import OperationError
from ..modules._next_step import DOCUMENTATION
from ..plugin_utils.ansible_adapter.callback import BriefCallback
from ..plugin_utils.ansible_adapter.variables import get_untemplated_vars
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.operations.framework import OperatorMessage, Stage, Step, VariableQuery, get_request_name
from ..plugin_utils.operations.journal import Journal
from ..plugin_utils.secret_references import reject_secret_references

ARGUMENTS = parse_argument_spec(DOCUMENTATION)
PLAYBOOKS = Path(__file__).resolve().parents[2] / "playbooks"
# Each step includes the next one. Ansible slows down with the depth of includes, so they are unwound after this many steps.
MAX_DEPTH = 8


class ActionModule(ActionBase):
    """Runs once for all hosts, on the controller."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = {**super().run(tmp, task_vars), "changed": False, "hosts": [], "has_more": False}
        _spec, arguments = self.validate_argument_spec(ARGUMENTS)
        journal = Journal.load(arguments["operation"])
        try:
            if not journal.is_running:
                journal = self._start_stage(journal, arguments["stage"], task_vars)
            if journal.running_step:
                journal.finish_step()
            if journal.depth == MAX_DEPTH:
                journal.depth, result["has_more"] = 0, True
            elif journal.is_running:
                self._advance_to_next_step(journal, task_vars, result)
        except OperationError as error:
            journal.is_running = False
            result.update(failed=True, msg=f"{str(error).removesuffix('.')}.")
        journal.save()
        return result

    def _start_stage(self, journal, stage, task_vars):
        """Return the journal for a new play. The later stages of a complete operation do nothing. Raises OperationError."""
        if not stage:
            journal = Journal(journal.operation)
        elif not journal.awaited_stage:
            return journal
        elif stage == journal.awaited_stage["name"]:
            journal.history.append({"name": stage, "is_stage": True})
        else:
            raise OperationError(
                f"The operation is unfinished because no host ran its stage '{journal.awaited_stage['name']}'",
                "Rerun the playbook on all hosts",
            )
        context = {
            "groups": task_vars["groups"],
            "hosts": task_vars["ansible_play_batch"],
            "plan": task_vars["cluster_plan"],
            "check_mode": self._task.check_mode,
            "start_time": time.time(),
            "failed_hosts": sorted({*task_vars["ansible_play_hosts_all"]} - {*task_vars["ansible_play_hosts"]}),
        }
        journal.contexts.append(to_builtin(context))
        journal.awaited_stage, journal.is_running, journal.depth = {}, True, 0
        return journal

    def _advance_to_next_step(self, journal, task_vars, result):
        """Handle the requests that need no host, and add the step that follows them to the result. Raises OperationError."""
        while True:
            request, answer = journal.choose_next_request(to_builtin(task_vars["__options"])), {}
            if request is None or isinstance(request, Stage):
                journal.awaited_stage, journal.is_running = to_builtin(vars(request)) if request else {}, False
                return
            if isinstance(request, Step) and request.hosts:
                journal.running_step = {"name": request.name, "hosts": list(request.hosts)}
                journal.depth += 1
                task_file = request.task_file and str(PLAYBOOKS / request.task_file)
                result.update(journal.running_step, task_file=task_file, variables=request.variables)
                return
            if isinstance(request, VariableQuery):
                hosts = {host: get_untemplated_vars(task_vars["hostvars"], host) for host in task_vars["groups"]["all"]}
                answer = {host: to_builtin(own[request.name]) for host, own in hosts.items() if request.name in own}
                if request.name != "cluster_plan":
                    reject_secret_references(answer, f"The variable {request.name}")
            elif isinstance(request, OperatorMessage):
                result["msg"] = content = to_builtin(request.content)
                result["changed"] |= request.announces_change and self._task.check_mode
                if request.summary and BriefCallback.is_active:
                    result["closing_summary"] = request.summary
                else:
                    self._display.display(content if isinstance(content, str) else yaml_dump(content, sort_keys=False))
            journal.history.append({"name": get_request_name(request), "result": answer})
