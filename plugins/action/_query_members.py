# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that queries cluster members in turn until one responds."""

from __future__ import annotations

from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure

from ..modules._query_members import DOCUMENTATION
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.remote_action import RemoteAction


class ActionModule(RemoteAction):
    """Runs a read-only module against each candidate until it succeeds. See the `_query_members` module."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        errors = []
        for candidate in transpose_candidate_options(options["candidates"]):
            name = ":".join(str(value) for value in candidate.values())
            try:
                answer = self._execute_module(
                    module_name=options["module"], module_args={**options["options"], **candidate}, task_vars=task_vars
                )
            except AnsibleConnectionFailure as error:
                answer = {"failed": True, "msg": str(error)}
            if not answer.get("failed"):
                kept = {key: value for key, value in answer.items() if not key.startswith("_") and key != "invocation"}
                return {**result, "changed": False, "answered_by": name, "result": kept, "errors": errors}
            errors.append(format_module_failure(name, answer))
        return {**result, "changed": False, "answered_by": "", "result": {}, "errors": errors}


def format_module_failure(name, answer):
    """Return a one-line error message for the module result `answer`.

    The message is prefixed with the candidate's `name` unless it already contains it. If the module failed to start, the last line of
    stderr is used because it is more informative than Ansible's message.
    """
    stderr = str(answer.get("module_stderr", "")).strip().splitlines()
    message = " ".join((stderr[-1] if stderr else str(answer.get("msg", "failed"))).split())
    return message if not name or name in message else f"{name}: {message}"


def transpose_candidate_options(candidates):
    """Convert per-option value lists into one dict per candidate.

    Empty input yields a single candidate without options. Raises AnsibleActionFail if the lists differ in length.
    """
    if not candidates:
        return [{}]
    if len({len(values) for values in candidates.values()}) > 1:
        lengths = ", ".join(f"{name}: {len(values)}" for name, values in candidates.items())
        raise AnsibleActionFail(f"All lists in candidates must have the same length; got {lengths}.")
    return [dict(zip(candidates, values, strict=True)) for values in zip(*candidates.values(), strict=True)]
