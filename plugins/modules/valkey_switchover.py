#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Promote a replica of a Sentinel-managed Valkey primary without losing writes."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_switchover
short_description: Switch over a Sentinel-managed Valkey primary
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Pauses writes, waits until the replicas have caught up, and promotes one of them through Sentinel. No acknowledged writes are lost.
  - Once the Sentinels and load balancers point to the new primary, the old one closes its client connections and becomes a replica.
  - Sentinel chooses the replica with the lowest C(replica-priority) above 0.
options:
  nodes:
    description: The primary and all replicas, in C(address:port) format.
    type: list
    elements: str
    required: true
  sentinel_port:
    description: Sentinel port on each host. The Sentinels must accept the same credentials as the Valkey servers.
    type: int
    default: 26379
  balancers:
    description: The load balancers to wait for before disconnecting clients, in C(address:port) format.
    type: list
    elements: str
    default: []
  away_from:
    description: Switch over only if this server, given as C(address:port), is the primary.
    type: str
  max_lag:
    description: Maximum replication lag in bytes at which the switchover can start.
    type: int
    default: 1048576
  wait_timeout:
    description: Maximum number of seconds to wait for the replicas and Sentinels to be ready.
    type: float
    default: 30
extends_documentation_fragment:
  - holdfast.persistence.valkey
attributes:
  check_mode:
    description: Fails if a switchover is not possible.
    support: full
  diff_mode:
    description: Shows the primary before and after the switchover.
    support: full
seealso:
  - module: holdfast.persistence.valkey_failover
"""

EXAMPLES = r"""
- name: Promote a replica
  holdfast.persistence.valkey_switchover:
    nodes: ["198.18.0.11:7001", "198.18.0.12:7001", "198.18.0.13:7001"]

- name: Move the primary off a host before maintenance
  holdfast.persistence.valkey_switchover:
    nodes: ["198.18.0.11:7001", "198.18.0.12:7001", "198.18.0.13:7001"]
    away_from: 198.18.0.11:7001
"""

RETURN = r"""
previous:
  description: The primary before the switchover.
  type: str
  returned: success
  sample: 198.18.0.11:7001
promoted:
  description: The new primary. Empty in check mode or if no switchover was needed.
  type: str
  returned: success
  sample: 198.18.0.12:7001
seconds:
  description: Duration of the write pause in seconds.
  type: float
  returned: success
  sample: 2.1
"""

import signal
import time
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import retry
from ..module_utils.valkey import connection
from ..module_utils.valkey.connection import ClientPool
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import parse_endpoints
from ..module_utils.valkey.replication import SentinelGroup, select_switchover_coordinator
from ..module_utils.valkey.sentinel import query_sentinel_group
from ..module_utils.valkey.switchover import POLL_SECONDS, SentinelSwitchover

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "str", "required": True},
    "sentinel_port": {"type": "int", "default": 26379},
    "balancers": {"type": "list", "elements": "str", "default": []},
    "away_from": {"type": "str"},
    "max_lag": {"type": "int", "default": 1048576},
    "wait_timeout": {"type": "float", "default": 30},
    **connection.build_argument_spec(),
}


def run(module: AnsibleModule) -> dict[str, Any]:
    """Switch over if necessary, and return the module result. Raises OperationError, ValkeyError."""
    params, nodes = module.params, parse_endpoints(module.params["nodes"])
    leaving = parse_endpoints([params["away_from"]]) if params["away_from"] else nodes
    if not set(leaving) <= set(nodes):
        raise OperationError(
            f"Unknown server {params['away_from']} in away_from", f"Choose from {', '.join(params['nodes'])}."
        )

    def query_group_if_ready() -> SentinelGroup:
        observed = query_sentinel_group(clients, nodes)
        if observed.require_primary() in leaving:
            select_switchover_coordinator(observed, params["max_lag"])
        return observed

    with ClientPool(connection.parse_connection_options(params)) as clients:
        group = retry(query_group_if_ready, OperationError, params["wait_timeout"], POLL_SECONDS)
        result = {"changed": group.primary in leaving, "previous": str(group.primary), "promoted": "", "seconds": 0.0}
        if not result["changed"]:
            return result
        if not module.check_mode:
            switchover = SentinelSwitchover(clients, group, parse_endpoints(params["balancers"]))
            # An interrupted playbook must not leave the old primary paused alongside the new one.
            for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
                signal.signal(number, signal.SIG_IGN)
            started = time.monotonic()
            result |= {"promoted": str(switchover.run()), "seconds": round(time.monotonic() - started, 1)}
            for warning in switchover.warnings:
                module.warn(warning)
    return {**result, "diff": {"before": f"{group.primary}\n", "after": f"{result['promoted'] or 'a replica'}\n"}}


def main() -> None:
    """Run the module."""
    run_valkey_module(run, ARGUMENTS)


if __name__ == "__main__":
    main()
