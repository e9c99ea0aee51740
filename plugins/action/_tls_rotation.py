# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that applies a certificate rotation step to the TLS directory on the controller."""

from __future__ import annotations

from ansible.module_utils.common.validation import check_type_path
from ansible.plugins.action import ActionBase

from ..modules._tls_rotation import DOCUMENTATION
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.secrets import store
from ..plugin_utils.tls.action_support import build_issuance_options, report_certificate_errors
from ..plugin_utils.tls.rotation import CertificateRotation


class ActionModule(ActionBase):
    """Runs on the controller, without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _checked, params = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        plan, step = task_vars["cluster_plan"], params["step"]
        directory = check_type_path(plan["tls"]["dir"])
        with report_certificate_errors(), store.change_secrets(directory):
            rotation = CertificateRotation(directory, build_issuance_options(plan), self._task.check_mode)
            changes = rotation.mark_step_verified(step) if params["verified"] else rotation.start_step(step)
        return {**result, "changed": bool(changes), "steps": changes}
