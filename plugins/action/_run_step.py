# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that runs a host's tasks in the current step of an operation."""

from __future__ import annotations

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import iterate_attempts
from ..modules._run_step import DOCUMENTATION
from ..plugin_utils.ansible_adapter.actions import format_no_log_json, run_action
from ..plugin_utils.ansible_adapter.workers import get_main_pid
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.operations.framework import JsonArgument, StepHost
from ..plugin_utils.operations.journal import Journal
from ..plugin_utils.run_state import require_run_lock_lease
from ..plugin_utils.secret_references import reject_secret_references
from ..plugin_utils.secrets.resolver import SecretResolver

ARGUMENTS = parse_argument_spec(DOCUMENTATION)
# These parts of a result are for Ansible, not for the procedure.
ANSIBLE_KEYS = ("_ansible", "ansible_facts", "deprecations", "diff", "exception", "invocation", "warnings")


class ActionModule(ActionBase):
    """Runs the tasks in order until one fails, and records their merged result."""

    def run(self, tmp=None, task_vars=None):
        merged = {**super().run(tmp, task_vars), "changed": False}
        _spec, arguments = self.validate_argument_spec(ARGUMENTS)
        journal, host = Journal.load(arguments["operation"]), task_vars["inventory_hostname"]
        if arguments["error"] is not None:
            journal.record_error(host, arguments["error"])
            return merged
        options, main = to_builtin(task_vars["__options"]), get_main_pid()
        step = journal.choose_next_request(options)
        for task in step.list_tasks(StepHost(host, task_vars["cluster_plan"], options)):
            require_run_lock_lease(main)
            latest = self._run_task(task, task_vars)
            merged = merge_results(merged, latest)
            if merged.get("failed"):
                if message := task.describe_failure(latest):
                    merged["msg"] = message
                return merged
        result = {key: value for key, value in merged.items() if not key.startswith(ANSIBLE_KEYS)}
        try:
            reject_secret_references(result, f"The result from {host}")
        except OperationError as error:
            raise AnsibleActionFail(f"{error}.") from None
        journal.record_result(host, result)
        return merged

    def _run_task(self, task, task_vars):
        """Return the result of a task's last attempt."""
        module = task.module if "." in task.module else f"holdfast.persistence.{task.module}"
        secrets = SecretResolver(self._loader, task_vars)
        try:
            arguments = {
                name: format_no_log_json(secrets.resolve_refs(to_builtin(value.value)))
                if isinstance(value, JsonArgument)
                else secrets.resolve_refs(to_builtin(value))
                for name, value in task.arguments.items()
            }
        except OperationError as error:
            raise AnsibleActionFail(str(error)) from None
        check_mode = task.is_dry_run or (self._task.check_mode and not task.is_read_only)
        for retry, _is_last in enumerate(iterate_attempts(task.retries + 1, task.delay)):
            if retry:
                host = task_vars["inventory_hostname"]
                self._display.display(f"  {host}: {self._task.name} (retry {retry} of {task.retries})")
            result = run_action(self, module, arguments, task_vars, check_mode)
            if task.until(result):
                return {**result, "changed": False} if task.is_read_only or task.is_dry_run else result
        return {**result, "failed": True, "msg": result.get("msg") or f"Timed out after {task.retries + 1} attempts."}


def merge_results(earlier, later):
    """Return one result for two tasks. A later value replaces an earlier one, but no change, warning or fact is lost."""
    merged = {**earlier, **later, "changed": bool(earlier["changed"] or later.get("changed"))}
    for key in earlier.keys() & later.keys() & {"warnings", "deprecations", "ansible_facts"}:
        merged[key] = earlier[key] | later[key] if key == "ansible_facts" else [*earlier[key], *later[key]]
    # Ansible would report the whole step as skipped if its last task does not support check mode.
    merged.pop("skipped", None)
    return merged
