# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin of the module status: chooses the questions for a host, and lives with one that is away."""

from __future__ import annotations

import gc
import json

from ansible.errors import AnsibleConnectionFailure
from ansible.plugins.action import ActionBase
from ansible_collections.holdfast.persistence.plugins.action.ask import reason, rows
from ansible_collections.holdfast.persistence.plugins.module_utils.status.whom import questions
from ansible_collections.holdfast.persistence.plugins.plugin_utils.roles import HostScope, RoleFiles


class ActionModule(ActionBase):
    """Runs the module once with all questions that are this host's."""

    def run(self, tmp=None, task_vars=None):
        result = {**super().run(tmp, task_vars), "changed": False, "answers": {}, "errors": []}
        # This process is a fork of the controller's. Packing the large module would make the collector go through all that it inherited.
        gc.freeze()
        _spec, options = self.validate_argument_spec(
            {"rules": {"type": "bool", "default": False}, "silent": {"type": "list", "elements": "str"}}
        )
        host, present = task_vars["inventory_hostname"], task_vars["ansible_play_hosts_all"]
        groups = {name: [each for each in hosts if each in present] for name, hosts in task_vars["groups"].items()}
        names = questions(host, groups, options["rules"], options["silent"])
        scope = HostScope(self._loader, task_vars["hostvars"], host, RoleFiles(self._loader), "", task_vars=task_vars)
        scope.keep("cluster_groups", "cluster_archiving", "cluster_address")
        # A host that has no part in something is not asked for it.
        written = scope.scope["cluster_questions"]
        wanted = {name: value for name in names if (value := scope.evaluated(written[name])) is not None}
        if "programs" in wanted:
            wanted["programs"] = {"names": programs(scope, wanted["programs"])}
        asked = {
            name: {"candidates": rows(value.pop("candidates", None)), "options": value}
            for name, value in wanted.items()
        }
        if not asked:
            return result
        try:
            answer = self._execute_module(
                module_name="holdfast.persistence.status",
                module_args={"questions": json.dumps(asked)},
                task_vars=task_vars,
            )
        except AnsibleConnectionFailure as error:
            answer = {"failed": True, "msg": str(error)}
        if answer.get("failed"):
            return {**result, "errors": [reason("", answer)]}
        return {**result, "answers": answer["answers"]}


def programs(scope, lists):
    """Return the names of the collection's programs that belong on a host. Their settings, with secrets among them, are not evaluated.

    Parameters: scope, of the host; lists, names of the variables with the programs of each role.
    """
    found = [program for name in lists for program in scope.scope[name]]
    return [each["name"] for each in found if scope.evaluated(each.get("state", "present")) == "present"]
