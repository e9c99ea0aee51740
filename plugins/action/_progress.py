# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that runs a module and periodically reports its progress."""

from __future__ import annotations

import contextlib
import contextvars
import copy
from threading import Event, Thread

from ansible.errors import AnsibleError
from ansible.utils.display import Display

from ..module_utils.formatting import format_duration
from ..module_utils.host.polling import Deadline
from ..module_utils.monitoring.status.targets import build_local_query_arguments
from ..plugin_utils.ansible_adapter.actions import copy_action
from ._run_module import ActionModule as Normal

DISPLAY = Display()
# Polling interval. Allows for query latency so that a line is printed at least every 10 s.
REPORT_SECONDS = 8.0
# Queries only the operations in progress on a host.
PROGRESS_QUERY = {
    "module_name": "holdfast.persistence._status",
    "module_args": build_local_query_arguments("host", certificates=""),
}


class ActionModule(Normal):
    """Runs the modules that meta/runtime.yml routes here.

    A module returns output only when it ends, so a second connection queries its progress.
    """

    def run(self, tmp=None, task_vars=None):
        if self._task.check_mode or self._task.async_val:
            return super().run(tmp, task_vars)
        with self._report_progress(task_vars or {}):
            return super().run(tmp, task_vars)

    @contextlib.contextmanager
    def _report_progress(self, task_vars):
        """Report progress while the context is active."""
        host = self._task.delegate_to or task_vars.get("inventory_hostname", "")
        finished, next_report = Event(), Deadline(REPORT_SECONDS)

        def publish():
            while not finished.wait(next_report.remaining):
                next_report.restart()
                for line in copy_action(self)._query_progress(task_vars) or [
                    f"{self._task.name}: running for {format_duration(next_report.elapsed)}"
                ]:
                    if not finished.is_set():
                        DISPLAY.display(f"  {host}: {line}")

        publisher = Thread(target=contextvars.copy_context().run, args=(publish,), daemon=True)
        publisher.start()
        try:
            yield
        finally:
            finished.set()
            publisher.join()

    def _query_progress(self, task_vars):
        """Return a progress line for each operation on the host, or an error line if the query fails."""
        try:
            answer = self._execute_module(**copy.deepcopy(PROGRESS_QUERY), task_vars=task_vars)
            self.cleanup(force=True)
        except AnsibleError as error:
            answer = {"failed": True, "msg": str(error)}
        if answer.get("failed"):
            return [f"running; progress unavailable: {answer.get('msg', 'no response')}"]
        return [work["text"] for work in answer["answers"]["host"]["result"].get("work", ())]
