# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that copies a host's secrets and certificates to the secret store."""

from __future__ import annotations

import os

from ansible.errors import AnsibleActionFail
from ansible.module_utils.common.validation import check_type_path

from ..module_utils.errors import OperationError
from ..plugin_utils.ansible_adapter.actions import hide_module_output
from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.secrets import store
from ..plugin_utils.secrets.recovery import extract_secrets, is_same_secret
from ..plugin_utils.tls.action_support import build_issuance_options
from ..plugin_utils.tls.recovery import recover_tls_directory
from ..plugin_utils.tls.store import read_file_if_exists, write_file_atomically


def store_missing_secrets(directory: str, found: dict[str, str], check_mode: bool) -> list[str]:
    """Write missing secrets and return their names. Raises OperationError afterward if any existing secret differs."""
    written, conflicting = [], []
    for name, value in sorted(found.items()):
        path = os.path.join(directory, name)
        stored = read_file_if_exists(path)
        if stored is None:
            written.append(name)
            if not check_mode:
                write_file_atomically(path, f"{value}\n".encode())
        elif not is_same_secret(stored.decode().strip(), value):
            conflicting.append(name)
    if conflicting:
        raise OperationError(
            f"Secrets in the store differ from those on this host: {', '.join(conflicting)}."
            " A password rotation may have been interrupted",
            "Import the correct value with secrets.yml, and rerun with --limit set to the hosts that have it.",
        )
    return written


class ActionModule(RemoteAction):
    """Recovers the secrets stored on one host."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        plan = task_vars["cluster_plan"]
        arguments = {
            "tls_dir": plan["tls_dir"],
            "postgresql_port": plan["ports"]["postgresql"],
            "postgresql_users": list(plan["patroni"]["generated_users"]),
        }
        # The module output contains secrets, but the task result does not.
        hide_module_output(self)
        answer = self._execute_module("holdfast.persistence._secrets_recovery", arguments, task_vars=task_vars)
        if answer.get("failed"):
            return answer
        files, check_mode = answer["files"], self._task.check_mode
        pems = {os.path.basename(path): text for path, text in files.items() if path.startswith(plan["tls_dir"])}
        try:
            found = extract_secrets(files, plan["valkey"]["generated_users"], answer["verifiers"].items())
            with store.change_secrets(located := store.locate(plan["secrets_dir"])):
                written = store_missing_secrets(str(located), found, check_mode)
                if "ca.crt" in pems and not check_mode:
                    directory, options = check_type_path(plan["tls"]["dir"]), build_issuance_options(plan)
                    names = recover_tls_directory(directory, task_vars["inventory_hostname"], pems, options)
                    written += [f"tls/{name}" for name in names]
        except (OperationError, OSError) as error:
            raise AnsibleActionFail(f"secrets_recovery: {error}") from None
        return {**result, "changed": bool(written), "written": written}
