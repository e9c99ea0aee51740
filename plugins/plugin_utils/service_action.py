# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run the `_service_apply` module, unless this run has already found that it would do nothing.

In site.yml, about ten tasks per host manage files and units, and starting the module costs more than its work. Each task therefore
leaves its request on the host (module_utils/host/agents/service_requests.py). In the next run, the first of them compares all saved
requests with the actual state. A later task uses that result if its request is identical, the result is recent, and the run has changed
nothing.
"""

from __future__ import annotations

from typing import Any

from ..module_utils.host.agents.service_requests import compute_json_digest
from . import run_state
from .remote_action import RemoteAction

MODULE = "holdfast.persistence._service_apply"


class ServiceDeployAction(RemoteAction):
    """An action that deploys files, programs and units."""

    def apply_service_request(
        self, arguments: dict[str, Any], task_vars: dict[str, Any], compare_saved: bool = False
    ) -> dict[str, Any]:
        """Return the module's result for these arguments. If compare_saved is true, also check the requests of the later tasks."""
        host = self._task.delegate_to or task_vars["inventory_hostname"]
        if compare_saved:
            result = self._execute_module(
                MODULE, {**arguments, "compare_saved": run_state.is_run_unchanged()}, task_vars=task_vars
            )
            run_state.cache_unchanged_results(host, result.pop("satisfied", {}))
            return result
        if run_state.has_cached_results(host):
            request = {"task": compute_json_digest(self._task.name), "digest": compute_json_digest(arguments)}
            if known := run_state.pop_cached_result(host, request["digest"]):
                return known
            arguments = {**arguments, "request": request}
        return self._execute_module(MODULE, arguments, task_vars=task_vars)
