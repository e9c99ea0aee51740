# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin of the module settled: adds what the controller knows, and lets only complete runs count."""

from __future__ import annotations

import json
import os

from ansible import context
from ansible.plugins.action import ActionBase
from ansible_collections.holdfast.persistence.plugins.action.run_lock import identity_of
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.files import Digester
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.seal import UNSEALED
from ansible_collections.holdfast.persistence.plugins.plugin_utils import wish
from ansible_collections.holdfast.persistence.plugins.plugin_utils.roles import HostScope, RoleFiles, facts_of
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import store

# Where the preflight has left what it saw of a host.
PROBE = "__preflight_probe"
# Of the command line: what leaves tasks or hosts out.
PARTS = ("skip_tags", "start_at_task", "step", "subset")


class ActionModule(ActionBase):
    """Runs the module with digests of what this machine asks for, and keeps for the host."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        unseen = {**result, "changed": False, "run": "", "made": "", "reasons": [], "seen": "", "sealed": False}
        if not is_complete():
            return unseen
        # No run has ended on a host that does not know its address, and none seals a host which it has just installed.
        if task_vars.get(PROBE, {}).get("address") == "":
            return {**unseen, "reasons": [UNSEALED]}
        host = task_vars["inventory_hostname"]
        scope = HostScope(self._loader, task_vars["hostvars"], host, RoleFiles(self._loader), PROBE)
        options = {**scope.value("cluster_settled"), **self._task.args}
        own = {name: options.pop(name) for name in ("wish", "secrets", "certificates", "exports", "renew_days")}
        key = wish.key_of(own["secrets"])
        options.update(
            key=key,
            given={**own["wish"], **given(own, host, facts_of(scope.seen), Digester(key))},
            # As text, which Ansible hides as a whole: of a mapping it would hide every value, wherever that is told.
            engines=json.dumps(options["engines"]),
            run=identity_of(os.getppid()),
            ends=store.next_renewal(own["certificates"], host, own["renew_days"]),
        )
        answer = self._execute_module(
            module_name="holdfast.persistence.settled", module_args=options, task_vars=task_vars
        )
        return {**result, **answer}


def is_complete():
    """Return whether the run goes through all hosts and tasks."""
    parts = [name for name in PARTS if context.CLIARGS.get(name)]
    return not parts and list(context.CLIARGS.get("tags") or ["all"]) == ["all"]


def given(own, host, facts, digest):
    """Return what this machine keeps for a host, and what roles read of the host itself.

    Parameters: own, options of the action; host, its name; facts, as host_probe saw them.
    """
    kept = {
        "certificates": wish.content_of(*store.files_for(own["certificates"], host)),
        "files for others": wish.content_of(own["exports"]),
    }
    return {
        "this controller": {name: digest(content) for name, content in kept.items()},
        "the host": {name: str(value) for name, value in facts.items()},
    }
