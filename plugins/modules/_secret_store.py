#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read and write the copies of the secret store on a host and with the backups."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _secret_store
short_description: Open, change and distribute the secret store
author: The holdfast.persistence authors (@holdfast)
description:
  - Only the steps V(download) and V(distribute) run a module. The host never receives a decrypted file.
options:
  step:
    description:
      - V(fetch) reads the host's copy, and V(download) the copies in the backup destinations that the host accesses.
      - V(open) decrypts the newest copy for this run. V(save) creates the store from the files in C(cluster_secrets_dir) once the run
        holds the lock.
      - V(generate) adds the secrets that the inventory needs, and V(retire) deletes those of removed applications.
        V(delete) deletes O(names).
      - V(manage) applies the options of C(secrets.yml). V(distribute) copies the store to the host and its backup destinations.
    type: str
    choices: [fetch, download, open, save, generate, retire, delete, manage, distribute]
    required: true
  names: {description: Names of files in the store., type: list, elements: str, default: []}
  strict:
    description: Whether V(open) fails if a backup passphrase is missing, and V(distribute) if a destination is unreachable.
    type: bool
    default: false
  destinations: {description: JSON with the backup destinations. Set by the action plugin., type: json}
  revision: {description: JSON with the encrypted store. Set by the action plugin., type: json}
"""

EXAMPLES = r"""
# Private module.
"""

import json

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.storage import secret_copies
from ..module_utils.errors import OperationError
from ..module_utils.host.files import secret_store

STEPS = ["fetch", "download", "open", "save", "generate", "retire", "delete", "manage", "distribute"]


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "step": {"type": "str", "choices": STEPS, "required": True},
            "names": {"type": "list", "elements": "str", "default": []},
            "strict": {"type": "bool", "default": False},
            # Ansible would mask each value of a mapping wherever it appears in the output.
            "destinations": {"type": "json", "no_log": True},
            "revision": {"type": "json", "no_log": True},
        },
        supports_check_mode=True,
    )
    destinations, request = (json.loads(module.params[name] or "{}") for name in ("destinations", "revision"))
    try:
        if module.params["step"] == "download":
            copies, errors = secret_copies.download_copies(destinations)
            module.exit_json(changed=False, copies=copies, errors=errors)
        is_new = secret_store.update_copy(request, check_mode=module.check_mode)
        locations, errors = (
            secret_copies.upload_copies(destinations, request, check_mode=module.check_mode)
            if destinations
            else ([], [])
        )
    except (OperationError, OSError) as error:
        module.fail_json(msg=f"{error}.")
    paths = [secret_store.get_path(request["cluster"])] * is_new + locations
    module.exit_json(changed=bool(paths), changes=[f"update {path}" for path in paths], errors=errors)


if __name__ == "__main__":
    main()
