#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Initialize the state of a new Sentinel."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _valkey_sentinel
short_description: Create the Sentinel state file on a host
author: The holdfast.persistence authors (@holdfast)
description:
  - Configures a new Sentinel to monitor the current primary, as reported by the other Sentinels. Existing state is never changed.
options:
  name:
    description: The name that the Sentinels use to identify the monitored primary.
    type: str
    required: true
  nodes:
    description: All servers, in C(address:port) format. In a new installation, the first server becomes the primary.
    type: list
    elements: str
    required: true
  node:
    description: The local Valkey server.
    type: str
    required: true
  new:
    description: Whether this is a new installation (no server has been started yet). If V(false), a primary is not allowed to start without
      data.
    type: bool
    default: false
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.sentinel
"""

EXAMPLES = r"""
# Private module.
"""

import os
import pwd
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import read_text, replace_file
from ..module_utils.module_runner import run_module
from ..module_utils.valkey import connection
from ..module_utils.valkey.connection import ClientPool
from ..module_utils.valkey.host import startup_files
from ..module_utils.valkey.node_options import parse_endpoints
from ..module_utils.valkey.replication import choose_initial_primary
from ..module_utils.valkey.sentinel import query_sentinel_group

ARGUMENTS: dict[str, Any] = {
    "name": {"type": "str", "required": True},
    "nodes": {"type": "list", "elements": "str", "required": True},
    "node": {"type": "str", "required": True},
    "new": {"type": "bool", "default": False},
    **connection.build_argument_spec(),
    **connection.SENTINEL_ARGUMENTS,
}


def run(module: AnsibleModule) -> dict[str, Any]:
    """Write the missing files, and return the result. Raises OperationError, OSError."""
    params, missing = module.params, {}
    node, *nodes = parse_endpoints([params["node"], *params["nodes"]])
    directory = f"/var/lib/valkey/{node.port}"
    primary = startup_files.parse_monitored_primary(read_text(os.path.join(directory, startup_files.SENTINEL_STATE)))
    if primary is None and not module.check_mode:
        connection.require_client_library()
        with ClientPool(connection.parse_connection_options(params)) as clients:
            primary, epoch = choose_initial_primary(query_sentinel_group(clients, nodes), new=params["new"])
        missing[startup_files.SENTINEL_STATE] = startup_files.render_sentinel_state(params["name"], primary, epoch)
    if (
        params["new"]
        and primary == node
        and {startup_files.MEMBER_MARKER, startup_files.FORCE_START_MARKER}.isdisjoint(os.listdir(directory))
    ):
        missing[startup_files.FORCE_START_MARKER] = ""
    for name, text in () if module.check_mode else missing.items():
        owner = pwd.getpwnam("valkey")
        replace_file(os.path.join(directory, name), text, mode=0o600, uid=owner.pw_uid, gid=owner.pw_gid)
    return {"changed": bool(missing) or primary is None, "primary": str(primary or "")}


def main() -> None:
    """Run the module."""
    run_module(run, ARGUMENTS, {OperationError: "{error}", OSError: "{error}"})


if __name__ == "__main__":
    main()
