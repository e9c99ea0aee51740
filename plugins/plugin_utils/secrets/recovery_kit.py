# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The contents of a recovery kit: backup locations, credentials and passphrases. See docs/disaster_recovery.md.

A kit contains `cluster_name`, the inventory values of the DESTINATION_VARIABLES, and the generated passphrases under `secrets`.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from ...module_utils.health import Finding
from ...module_utils.host.files.content import read_text
from ..model.inventory import load_inventory_host

Kit = dict[str, Any]
DESTINATION_VARIABLES = ("pgbackrest_repositories", "backup_offsite")
# These select and decrypt the backups. Credentials and endpoints may have changed since the kit was written.
IDENTIFYING_KEYS = (
    "type",
    "bucket",
    "account",
    "container",
    "path",
    "prefix",
    "encrypt",
    "passphrase",
    "crypt_password",
)
# File in the secrets directory that stores the digest of the most recently written or used kit.
DIGEST_FILE = ".recovery-kit"


def build_current_kit(loader: Any, task_vars: Mapping[str, Any]) -> tuple[Path, Kit]:
    """Return the secrets directory and the kit for the current inventory. Missing secrets are empty. Raises OperationError."""
    host = next(name for group in ("backup", "postgresql", "all") for name in task_vars["groups"].get(group, ()))
    settings = load_inventory_host(loader, task_vars["hostvars"], host).settings
    directory = Path(settings.cluster_secrets_dir).expanduser()
    repositories, offsite = settings.pgbackrest_repositories, settings.backup_offsite
    names = [
        f"pgbackrest_{one['name']}" for one in repositories if one.get("encrypt", True) and not one.get("passphrase")
    ]
    names += [f"offsite_{one['name']}" for one in offsite if not one.get("crypt_password")]
    secrets = {name: read_text(str(directory / name)).strip() for name in names}
    return directory, {
        **{name: settings.evaluate_variable(name) for name in ("cluster_name", *DESTINATION_VARIABLES)},
        "secrets": secrets,
    }


def compute_kit_digest(kit: Kit) -> str:
    """Return the SHA-256 of a kit's contents."""
    return hashlib.sha256(json.dumps(kit, sort_keys=True).encode()).hexdigest()


def find_inventory_mismatches(kit: Kit, inventory: Kit) -> Iterator[str]:
    """Yield a message for each mismatch between a kit and the inventory's backups. Messages never include secrets."""
    if kit["cluster_name"] != inventory["cluster_name"]:
        yield f"The recovery kit is for cluster {kit['cluster_name']}, but cluster_name is {inventory['cluster_name']}"
        return
    for variable in DESTINATION_VARIABLES:
        saved = {entry["name"]: entry for entry in kit[variable]}
        for entry in inventory[variable]:
            if keys := [key for key in IDENTIFYING_KEYS if saved.get(entry["name"], entry).get(key) != entry.get(key)]:
                yield f"The recovery kit has a different {' and '.join(keys)} for {entry['name']} in {variable}"
    for name, value in inventory["secrets"].items():
        if value and kit["secrets"].get(name, value) != value:
            yield (
                f"{name} in the recovery kit differs from the file in the secrets directory. "
                "If that file was regenerated after the original was lost, move it out of the directory"
            )


def check_kit_is_current(directory: Path, kit: Kit) -> list[Finding]:
    """Return a finding if the most recently written kit is out of date."""
    if read_text(str(directory / DIGEST_FILE)) in ("", compute_kit_digest(kit)):
        return []
    found = "the repository settings or passphrases have changed since the recovery kit was written"
    remedy = "Run recovery_kit.yml, and replace the stored copies of the kit."
    return [Finding("recovery_kit_current", "warning", "controller", found, "a current kit", remedy)]
