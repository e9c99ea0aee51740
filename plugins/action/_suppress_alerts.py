# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that records which services a run is disrupting, so that only their alerts are suppressed."""

from __future__ import annotations

import fnmatch
import time

from ansible.plugins.action import ActionBase

from ..modules._suppress_alerts import DOCUMENTATION
from ..plugin_utils import run_state
from ..plugin_utils.arguments import parse_argument_spec

ARGUMENTS = parse_argument_spec(DOCUMENTATION)


class ActionModule(ActionBase):
    """Runs on the controller without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(ARGUMENTS)
        host = options["host"] or task_vars["inventory_hostname"]
        services = [name for pattern in options["services"] for name in select_services(pattern, host, task_vars)]
        for service in () if self._task.check_mode else services:
            if options["state"] == "started":
                run_state.record_disruption_start(host, service, time.time())
            else:
                run_state.record_disruption_end(host, service)
        return {**result, "changed": False, "services": services}


def select_services(pattern, host, task_vars):
    """Return the services of a host that match an entry of the `services` option."""
    if "*" not in pattern:
        return [pattern]
    repository = ["repository"] if host in task_vars["groups"].get("backup", ()) else []
    # A host that --limit excludes may have no plan, and the run does not touch it.
    units = task_vars["hostvars"][host].get("cluster_plan", {}).get("units", ())
    return fnmatch.filter(["host", *repository, *units], pattern)
