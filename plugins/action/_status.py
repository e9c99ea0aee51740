# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that runs the status queries of a host and tolerates unreachable hosts."""

from __future__ import annotations

from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure

from ..module_utils.errors import OperationError
from ..module_utils.monitoring.status import targets
from ..module_utils.patroni.preconditions import ACTIONS, find_unverified_requirements
from ..plugin_utils.ansible_adapter.actions import format_no_log_json
from ..plugin_utils.ansible_adapter.variables import get_untemplated_vars
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.operations import preconditions
from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.secrets.resolver import SecretResolver
from ._query_members import format_module_failure, transpose_candidate_options


class ActionModule(RemoteAction):
    """Runs all of a host's queries in a single module invocation."""

    def run(self, tmp=None, task_vars=None):
        result = {**super().run(tmp, task_vars), "changed": False, "answers": {}, "errors": []}
        _spec, options = self.validate_argument_spec(
            {
                "include": {"type": "dict", "default": {}},
                "retry": {"type": "bool", "default": False},
                "query": {"type": "str"},
                "before": {"type": "str", "choices": ACTIONS},
                "enforce": {"type": "bool", "default": False},
                "exempt": {"type": "list", "elements": "str", "default": []},
                "destinations": {"type": "list", "elements": "str"},
            }
        )
        if options["destinations"]:
            return self._check_backup_destinations(options["destinations"], task_vars)
        if options["query"]:
            return self._run_single_query(options["query"], task_vars)
        host, present = task_vars["inventory_hostname"], task_vars["ansible_play_hosts_all"]
        if options["enforce"]:
            return enforce_preconditions(
                options, to_builtin(merge_query_results(task_vars, "__status", "__status_again"))
            )
        groups = {name: [each for each in hosts if each in present] for name, hosts in task_vars["groups"].items()}
        first = {
            name: get_untemplated_vars(task_vars["hostvars"], name).get("__status", {})
            for name in present
            if options["retry"]
        }
        unreachable = [name for name, answer in first.items() if answer.get("errors", True)]
        if options["before"]:
            selection = targets.select_precondition_queries(options["before"])
        else:
            selection = targets.select_status_queries(options["include"])
        names = targets.select_queries_for_host(host, groups, selection, unreachable if options["retry"] else None)
        queries = task_vars["cluster_plan"]["checks"]["queries"]
        resolved = self._resolve_secrets({name: queries[name] for name in names if name in queries}, task_vars)
        wanted = {name: query | selection[name] for name, query in resolved.items()}
        # A member that is down or behind does not know everything that the primary's data needs.
        members = (
            preconditions.select_successful_results(merge_query_results(task_vars, "__status"), "requirements")
            if first
            else {}
        )
        if unverified := find_unverified_requirements(members, host):
            wanted["requirements"] = to_builtin({**queries["requirements"], "required": unverified})
        requests = {
            name: {"candidates": transpose_candidate_options(value.pop("candidates", None)), "options": value}
            for name, value in wanted.items()
        }
        if not requests:
            return result
        try:
            answer = self._execute_module(
                module_name="holdfast.persistence._status",
                module_args={"questions": format_no_log_json(requests)},
                task_vars=task_vars,
            )
        except AnsibleConnectionFailure as error:
            answer = {"failed": True, "msg": str(error)}
        if answer.get("failed"):
            return {**result, "errors": [format_module_failure("", answer)]}
        return {**result, "answers": answer["answers"]}

    def _check_backup_destinations(self, checks, task_vars):
        """Run checks of the backup destinations with the controller's passphrases, and fail on any finding."""
        query = self._resolve_secrets(task_vars["cluster_plan"]["checks"]["queries"]["destinations"], task_vars)
        answer = self._run_local_query("destinations", {**query, "checks": checks}, task_vars)
        problems = [f"Cannot check the backup destinations: {error}." for error in answer["errors"]]
        for one in answer["result"].get("findings", ()):
            problems.append(f"Backup destination {one['where']}: {one['found']}. {one['remedy']}")
        if problems:
            raise AnsibleActionFail(" ".join([*problems, *["No host was changed."] * (checks != ["locks"])]))
        return {"changed": False}

    def _run_single_query(self, name, task_vars):
        """Return the result of one query with its default options."""
        answer = self._run_local_query(name, {}, task_vars)
        if answer["errors"]:
            raise AnsibleActionFail("; ".join(answer["errors"]))
        return {"changed": False, **answer["result"]}

    def _run_local_query(self, name, options, task_vars):
        """Return the `result` and the `errors` of one query."""
        arguments = targets.build_local_query_arguments(name, **options)
        done = self._execute_module("holdfast.persistence._status", arguments, task_vars=task_vars)
        return done.get("answers", {}).get(name) or {"errors": [format_module_failure("", done)], "result": {}}

    def _resolve_secrets(self, value, task_vars):
        try:
            return SecretResolver(self._loader, task_vars).resolve_refs(value)
        except OperationError as error:
            raise AnsibleActionFail(str(error)) from None


def merge_query_results(task_vars, *registered):
    """Return each host's answers from the named variables. A later answer to the same query replaces an earlier one."""
    hosts = {name: get_untemplated_vars(task_vars["hostvars"], name) for name in task_vars["ansible_play_hosts_all"]}
    return {
        name: {query: one for key in registered for query, one in own.get(key, {}).get("answers", {}).items()}
        for name, own in hosts.items()
    }


def enforce_preconditions(options, answers):
    """Return the task result, which has failed if a precondition blocks the action."""
    decision = preconditions.evaluate_preconditions(options["before"], answers, options["exempt"])
    if problems := decision.pop("problems"):
        return {"changed": False, "failed": True, "msg": f"A precondition is not met: {'. '.join(problems)}."}
    return {"changed": False, **decision}
