# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that applies a certificate rotation step to the TLS directory on the controller."""

from __future__ import annotations

import datetime
import os

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..module_utils.errors import AggregateError, OperationError
from ..modules._tls_rotation import DOCUMENTATION
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.tls.certificates import IMPORT_ERROR
from ..plugin_utils.tls.rotation import CertificateRotation


class ActionModule(ActionBase):
    """Runs on the controller, without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        if IMPORT_ERROR is not None:
            raise AnsibleActionFail(
                f"Cannot manage certificates: {IMPORT_ERROR}. Install the cryptography Python package (42 or later) on the controller."
            )
        _checked, params = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        now, plan = datetime.datetime.now(datetime.UTC), task_vars["cluster_plan"]
        directory = os.path.expanduser(os.path.expandvars(plan["tls"]["dir"]))
        rotation = CertificateRotation(directory, plan["name"], now, int(plan["tls"]["ca_days"]), self._task.check_mode)
        try:
            outcome = (
                rotation.mark_step_verified(params["step"])
                if params["verified"]
                else rotation.start_step(params["step"])
            )
        except AggregateError as error:
            raise AnsibleActionFail("certificates: " + "\n".join(error.problems)) from None
        except (OperationError, OSError) as error:
            raise AnsibleActionFail(f"certificates: {error}") from None
        return {**result, "changed": bool(outcome.actions), "steps": list(outcome.actions), "step": outcome.state.step}
