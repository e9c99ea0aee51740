# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin `_recovery_kit`: writes a recovery kit, or restores the passphrases in it."""

from __future__ import annotations

import contextlib
import json
import os
from pathlib import Path

from ansible.errors import AnsibleActionFail, AnsibleError
from ansible.parsing.vault import VaultLib, VaultSecret
from ansible.plugins.action import ActionBase

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import read_text, replace_file
from ..modules._recovery_kit import DOCUMENTATION
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.secrets import recovery_kit, resolver

PASSPHRASE = "HOLDFAST_KIT_PASSPHRASE"
MIN_PASSPHRASE_LENGTH = 20


class ActionModule(ActionBase):
    """Runs on the controller, without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        try:
            directory, inventory = recovery_kit.build_current_kit(self._loader, task_vars)
            files = {"write": plan_kit_files, "restore": plan_restored_secrets}[options["action"]](
                options["path"], directory, inventory
            )
            changes = {path: text for path, text in files.items() if read_text(str(path)) != text}
            if changes and not self._task.check_mode:
                resolver.create_secrets_directory(str(directory))
                for path, text in changes.items():
                    replace_file(str(path), text, mode=0o600)
        except (OperationError, OSError) as error:
            raise AnsibleActionFail(f"{error}. No host was changed.") from None
        return {**result, "changed": bool(changes)}


def create_vault_cipher():
    """Return the cipher for the kit's passphrase. Raises OperationError."""
    passphrase = os.environ.get(PASSPHRASE, "").strip()
    if len(passphrase) < MIN_PASSPHRASE_LENGTH:
        raise OperationError(
            f"Expected a passphrase of at least {MIN_PASSPHRASE_LENGTH} characters in the environment variable {PASSPHRASE}"
        )
    return VaultLib([("default", VaultSecret(passphrase.encode()))])


def read_kit(path):
    """Return the contents of a kit. Raises OperationError, OSError."""
    with contextlib.suppress(AnsibleError, ValueError, LookupError, TypeError):
        kit = json.loads(create_vault_cipher().decrypt(Path(path).read_bytes()))
        return {key: kit[key] for key in ("cluster_name", "secrets", *recovery_kit.DESTINATION_VARIABLES)}
    raise OperationError(
        f"{path} is not a recovery kit, or {PASSPHRASE} contains the wrong passphrase", "Check the path and passphrase"
    )


def plan_kit_files(path, directory, inventory):
    """Return the files to write for a current kit. Raises OperationError, OSError."""
    if not path:
        raise OperationError("recovery_kit is not set", "Specify the output file with -e recovery_kit=PATH")
    if not inventory["pgbackrest_repositories"]:
        raise OperationError("The cluster has no backup repository", "Set pgbackrest_repositories and run site.yml")
    if missing := [name for name, value in inventory["secrets"].items() if not value]:
        raise OperationError(f"{directory} has no {', '.join(missing)}", "Run site.yml first")
    old = read_kit(path) if os.path.exists(path) else None
    # The old kit may contain the only copy of a backup passphrase.
    if old and (
        list(recovery_kit.find_inventory_mismatches(old, inventory))
        or old["secrets"].keys() - inventory["secrets"].keys()
    ):
        raise OperationError(
            f"{path} is a recovery kit for a different set of backups and was not overwritten",
            "Set recovery_kit to a different file",
        )
    text = (
        read_text(path) if old == inventory else create_vault_cipher().encrypt(json.dumps(inventory, indent=2)).decode()
    )
    return {
        Path(path).absolute(): text,
        directory / recovery_kit.DIGEST_FILE: recovery_kit.compute_kit_digest(inventory),
    }


def plan_restored_secrets(path, directory, inventory):
    """Return the files needed to restore all backup passphrases to the secrets directory. Raises OperationError, OSError."""
    kit = read_kit(path) if path else inventory
    if found := list(recovery_kit.find_inventory_mismatches(kit, inventory)):
        raise OperationError(
            f"{path} does not match the inventory. {'. '.join(found)}", f"Compare with: ansible-vault view {path}"
        )
    needed = [name for name, value in inventory["secrets"].items() if not value]
    if missing := [name for name in needed if not kit["secrets"].get(name)]:
        raise OperationError(
            f"The backups cannot be read without {', '.join(missing)}",
            f"Restore the directory {directory}, or specify an up-to-date recovery kit with -e recovery_kit=PATH",
        )
    files = {directory / name: f"{kit['secrets'][name]}\n" for name in needed}
    return {**files, directory / recovery_kit.DIGEST_FILE: recovery_kit.compute_kit_digest(kit)} if path else {}
