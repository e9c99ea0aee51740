# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that copies a host's secrets and certificates to the secrets directory on the controller."""

from __future__ import annotations

import datetime
import os

from ansible.errors import AnsibleActionFail

from ..module_utils.errors import OperationError
from ..modules._secrets_recovery import ARGUMENTS
from ..plugin_utils.ansible_adapter.actions import hide_module_output
from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.secrets.recovery import extract_secrets, is_same_secret
from ..plugin_utils.tls.recovery import recover_tls_directory
from ..plugin_utils.tls.store import IssuanceOptions, read_if_exists, write_atomically


def store_missing_secrets(directory: str, found: dict[str, str], check_mode: bool) -> list[str]:
    """Write missing secrets and return their names. Raises OperationError afterward if any existing secret differs."""
    written, conflicting = [], []
    for name, value in sorted(found.items()):
        path = os.path.join(directory, name)
        stored = read_if_exists(path)
        if stored is None:
            written.append(name)
            if not check_mode:
                write_atomically(path, f"{value}\n".encode())
        elif not is_same_secret(stored.decode().strip(), value):
            conflicting.append(name)
    if conflicting:
        raise OperationError(
            f"Secrets in {directory} differ from those on this host: {', '.join(conflicting)}."
            " A password rotation may have been interrupted",
            "Write the correct value to the file, or delete the file to use this host's value. Then rerun with --limit set to this host.",
        )
    return written


class ActionModule(RemoteAction):
    """Recovers the secrets stored on one host."""

    TRANSFERS_FILES = False
    _requires_connection = True

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _checked, params = self.validate_argument_spec(ARGUMENTS)
        # The module output contains secrets, but the task result does not.
        hide_module_output(self)
        answer = self._execute_module(
            module_name="holdfast.persistence._secrets_recovery", module_args=self._task.args, task_vars=task_vars
        )
        if answer.get("failed"):
            return answer
        files, check_mode = answer["files"], self._task.check_mode
        pems = {os.path.basename(path): text for path, text in files.items() if path.startswith(params["host_tls_dir"])}
        now = datetime.datetime.now(datetime.UTC)
        # No certificates are issued here, so their validity period is irrelevant.
        options = IssuanceOptions(params["organization"], now, 0, 0, params["ca_days"])
        try:
            found = extract_secrets(files, params["valkey_users"], answer["verifiers"].items())
            written = store_missing_secrets(params["directory"], found, check_mode)
            if "ca.crt" in pems and not check_mode:
                names = recover_tls_directory(params["tls_dir"], task_vars["inventory_hostname"], pems, options)
                written += [f"tls/{name}" for name in names]
        except (OperationError, OSError) as error:
            raise AnsibleActionFail(f"secrets_recovery: {error}") from None
        return {**result, "changed": bool(written), "written": written}
