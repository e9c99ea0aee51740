#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore the cluster identity of the local Valkey instances."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _valkey_identity
short_description: Rebuild missing or corrupt Valkey nodes.conf files
author: The holdfast.persistence authors (@holdfast)
description:
  - Before the instances start, rebuilds the file from the other members' view of the cluster, and keeps a corrupt one under a new name.
  - Fails if no other member has a record of the node, or if an instance that owns slots has lost both its C(nodes.conf) and its data.
options:
  address:
    description: Address that the other members use to connect to this host.
    type: str
    required: true
  ports:
    description: Client ports of the instances on this host.
    type: list
    elements: int
    required: true
  new:
    description:
      - Whether the cluster is being created. An instance without C(nodes.conf) normally starts only after another node has answered,
        because it might be a primary that has lost its files. If true, new instances are allowed to start once without an answer.
    type: bool
    default: false
  data_dir:
    description: Base data directory. Each instance stores its data and C(nodes.conf) in a subdirectory named after its port.
    type: path
    default: /var/lib/valkey
  nodes:
    description: All cluster nodes. Only the address and port are used.
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey_nodes
"""

EXAMPLES = r"""
# Private module.
"""

import os
import time
from collections.abc import Mapping, Sequence
from typing import Any

from ansible.module_utils.basic import AnsibleModule, missing_required_lib

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import replace_file
from ..module_utils.host.files.privileges import run_as_directory_owner
from ..module_utils.valkey import connection
from ..module_utils.valkey.connection import ClientPool, Endpoint, ValkeyError
from ..module_utils.valkey.host import identity, startup_files
from ..module_utils.valkey.node_options import NODE_OPTIONS, resolve_address, resolve_node_endpoint
from ..module_utils.valkey.topology import parse_cluster_nodes, parse_info

FILE = "nodes.conf"
DATA = ("dump.rdb", "appendonlydir")

ARGUMENTS: dict[str, Any] = {
    "address": {"type": "str", "required": True},
    "ports": {"type": "list", "elements": "int", "required": True},
    "new": {"type": "bool", "default": False},
    "data_dir": {"type": "path", "default": "/var/lib/valkey"},
    "nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
    **connection.build_argument_spec(),
}


def read_nodes_file(path: str) -> str | None:
    """Return a file's text, or None if it does not exist. Invalid bytes only occur in corrupt files and are replaced."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except FileNotFoundError:
        return None


def has_data_files(directory: str) -> bool:
    """Return whether an instance has data on disk."""
    return any(os.path.exists(os.path.join(directory, name)) for name in DATA)


def query_peer_views(clients: ClientPool, endpoints: list[Endpoint]) -> dict[Endpoint, identity.PeerClusterView]:
    """Return the view and epoch of each reachable member. Raises ValkeyError."""
    unreachable = clients.connect(endpoints)
    commands = [("CLUSTER", "NODES"), ("CLUSTER", "INFO")]
    replies = clients.run_commands({endpoint: commands for endpoint in endpoints if endpoint not in unreachable})
    return {
        e: identity.PeerClusterView(e, parse_cluster_nodes(nodes), int(parse_info(info)["cluster_current_epoch"]))
        for e, (nodes, info) in replies.items()
    }


def plan_nodes_file(
    directory: str, where: Endpoint, reason: str, reported: Mapping[Endpoint, identity.PeerClusterView]
) -> tuple[str, str] | None:
    """Return an instance's node ID and rebuilt nodes.conf, or None if the instance is new. Raises OperationError."""
    path = os.path.join(directory, FILE)
    best = identity.find_latest_peer_view(reported, where)
    if best is None:
        if reported and not os.path.exists(path):
            # The instance is not a member yet. valkey_cluster checks whether it can join.
            return None
        raise OperationError(
            f"{path} {reason}, and no reachable member has a record of {where}",
            "Start the other members and rerun the playbook. If all members have lost nodes.conf, move the data directories aside and"
            " restore a backup.",
        )
    member, me = best
    if not has_data_files(directory):
        identity.reject_empty_primary(me, f"{where}, whose {path} {reason},")
    return me.id, identity.rebuild_nodes_file(member, me)


def write_instance_file(directory: str, name: str, content: str) -> None:
    """Write a file as the directory's owner. An existing file, which is a corrupt nodes.conf, is kept under a new name."""
    path, owner = os.path.realpath(os.path.join(directory, name)), os.stat(directory)
    with run_as_directory_owner(directory):
        if os.path.exists(path):
            os.replace(path, f"{path}.damaged-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}")
        replace_file(path, content, mode=0o640, uid=owner.st_uid, gid=owner.st_gid)


def find_unusable_nodes_files(data_dir: str, ports: Sequence[int]) -> dict[int, str]:
    """Return the problem with each unusable nodes.conf, by port. Instances with no nodes.conf and no data are new and are skipped."""
    problems = {}
    for port in ports:
        directory = os.path.join(data_dir, str(port))
        text = read_nodes_file(os.path.join(directory, FILE))
        reason = identity.diagnose_nodes_file(text)
        if reason and (text is not None or has_data_files(directory)):
            problems[port] = reason
    return problems


def write_first_start_marker(directory: str, check_mode: bool) -> bool:
    """Create the marker that valkey-yield expects of a new instance. Returns whether it was missing. Raises OSError."""
    if has_data_files(directory) or any(
        os.path.exists(os.path.join(directory, name)) for name in (FILE, startup_files.FIRST_START_MARKER)
    ):
        return False
    if not check_mode:
        write_instance_file(directory, startup_files.FIRST_START_MARKER, "")
    return True


def rebuild_nodes_files(module: AnsibleModule, reasons: Mapping[int, str]) -> dict[str, Any]:
    """Rebuild the files and return the module result. Raises OperationError, ValkeyError, OSError."""
    address = resolve_address(module.params["address"])
    local = {port: Endpoint(address, port) for port in reasons}
    nodes = [resolve_node_endpoint(item) for item in module.params["nodes"]]
    node_ids, plans = {}, {}
    with ClientPool(connection.parse_connection_options(module.params)) as clients:
        unreachable = clients.connect(local.values())
        reported = query_peer_views(clients, [endpoint for endpoint in nodes if endpoint not in local.values()])
        for port, reason in reasons.items():
            if local[port] not in unreachable:
                node_ids[str(port)] = clients.get_client(local[port]).run_command("CLUSTER", "MYID")
                continue
            rebuilt = plan_nodes_file(os.path.join(module.params["data_dir"], str(port)), local[port], reason, reported)
            if rebuilt is not None:
                node_ids[str(port)], plans[port] = rebuilt
        if not module.check_mode:
            for endpoint in local.values():
                if endpoint not in unreachable:
                    clients.get_client(endpoint).run_command("CLUSTER", "SAVECONFIG")
    for port, text in plans.items():
        if not module.check_mode:
            write_instance_file(os.path.join(module.params["data_dir"], str(port)), FILE, text)
    before = "".join(f"{port}/{FILE} {reasons[port]}\n" for port in map(int, node_ids))
    after = "".join(f"{port}/{FILE}\n{text}" for port, text in plans.items())
    return {"changed": bool(node_ids), "made": node_ids, "diff": {"before": before, "after": after}}


def main() -> None:
    """Run the module."""
    module = AnsibleModule(argument_spec=ARGUMENTS, supports_check_mode=True)
    try:
        reasons = find_unusable_nodes_files(module.params["data_dir"], module.params["ports"])
        if reasons and connection.library is None:
            module.fail_json(msg=missing_required_lib("valkey or redis"), exception=connection.LIBRARY_ERROR)
        result = rebuild_nodes_files(module, reasons) if reasons else {"changed": False, "made": {}}
        for port in module.params["ports"] if module.params["new"] else ():
            if write_first_start_marker(os.path.join(module.params["data_dir"], str(port)), module.check_mode):
                result["changed"] = True
    except (OperationError, ValkeyError, OSError) as error:
        module.fail_json(msg=str(error))
    module.exit_json(**result)


if __name__ == "__main__":
    main()
