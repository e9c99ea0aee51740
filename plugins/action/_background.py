# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that runs a module in a systemd scope, so that it survives the loss of its controller."""

from __future__ import annotations

import secrets
import shlex

from ..plugin_utils.ansible_adapter.actions import prefix_module_command
from ._progress import ActionModule as WithProgress

# cancel.yml stops the units with this prefix.
UNIT_PREFIX = "holdfast-task-"
# The scope takes the module out of the login session, and setsid out of reach of the terminal's SIGHUP. Only root can create a scope.
LAUNCHER = (
    '[ -w /run/systemd/system ] || exec "$@"; '
    'exec systemd-run --scope --quiet --collect --unit="$0" -- setsid --fork --wait "$@"'
)


class ActionModule(WithProgress):
    """Runs the modules that meta/runtime.yml routes here.

    Such a module must hold a lock on its host and record its progress there. A rerun then waits for the lock and continues from
    that record. The arguments still arrive through the connection, so no secret is stored.
    """

    def _execute_module(self, module_name=None, *args, **kwargs):
        # The progress query names its module.
        if module_name or self._task.check_mode or self._task.async_val:
            return super()._execute_module(module_name, *args, **kwargs)
        with prefix_module_command(self, shlex.join(["sh", "-c", LAUNCHER, UNIT_PREFIX + secrets.token_hex(4)])):
            return super()._execute_module(module_name, *args, **kwargs)
