# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that passes test certificates to _tls_check to verify which CAs the servers trust during a rotation."""

from __future__ import annotations

import datetime

from ansible.module_utils.common.validation import check_type_path

from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.tls.action_support import report_certificate_errors
from ..plugin_utils.tls.rotation import issue_probe_certificates


class ActionModule(RemoteAction):
    """Adds the test certificates to the module arguments."""

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        arguments = dict(self._task.args)
        if arguments.get("test_trust"):
            plan, now = task_vars["cluster_plan"], datetime.datetime.now(datetime.UTC)
            addresses = sorted({endpoint["address"] for endpoint in arguments["endpoints"]})
            with report_certificate_errors():
                arguments |= issue_probe_certificates(check_type_path(plan["tls"]["dir"]), plan["name"], now, addresses)
        return self._execute_module("holdfast.persistence._tls_check", arguments, task_vars=task_vars)
