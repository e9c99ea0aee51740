# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that passes test certificates to _tls_check to verify which CAs the servers trust during a rotation."""

from __future__ import annotations

import datetime

from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.tls.action_support import report_certificate_errors
from ..plugin_utils.tls.rotation import issue_probe_certificates


class ActionModule(RemoteAction):
    """Adds the test certificates to the module arguments."""

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        arguments = dict(self._task.args)
        directory, organization = arguments.pop("directory", ""), arguments.pop("organization", "")
        if directory:
            addresses = sorted({endpoint["address"] for endpoint in arguments["endpoints"]})
            with report_certificate_errors():
                arguments |= issue_probe_certificates(
                    directory, organization, datetime.datetime.now(datetime.UTC), addresses
                )
        return self._execute_module(
            module_name="holdfast.persistence._tls_check", module_args=arguments, task_vars=task_vars
        )
