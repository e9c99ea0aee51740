#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Delete all keys in a Valkey cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _valkey_flush
short_description: Delete all keys in a Valkey cluster
author: The holdfast.persistence authors (@holdfast)
description:
  - Use this module to discard stale cache entries after a point-in-time recovery of the database.
  - Every slot must have a reachable primary, so that no keys are missed.
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.seeds
  - holdfast.persistence.valkey.sentinel
"""

EXAMPLES = r"""
# Private module.
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.valkey.restore_run import TargetCluster
from ..module_utils.valkey import connection
from ..module_utils.valkey.connection import ClientPool
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import parse_endpoints

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "str", "required": True},
    **connection.build_argument_spec(),
    **connection.SENTINEL_ARGUMENTS,
}


def run(module: AnsibleModule) -> dict[str, Any]:
    """Delete all keys unless in check mode, and return the module result. Raises OperationError, ValkeyError."""
    with ClientPool(connection.parse_connection_options(module.params)) as clients:
        cluster = TargetCluster(parse_endpoints(module.params["nodes"]), clients)
        view = cluster.require_ready_topology()
        keys = sum(server.keys for server in cluster.query_primaries(view).values())
        if keys and not module.check_mode:
            cluster.delete_all_keys(view)
    return {"changed": keys > 0, "deleted": keys, "diff": {"before": f"{keys} keys\n", "after": "0 keys\n"}}


def main() -> None:
    """Run the module."""
    run_valkey_module(run, ARGUMENTS)


if __name__ == "__main__":
    main()
