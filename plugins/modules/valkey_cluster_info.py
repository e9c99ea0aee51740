#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather information about a Valkey cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_cluster_info
short_description: Gather membership, role, slot and replication information from a Valkey cluster
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Discovers the cluster members through one server, then queries the state of each member.
  - Only the seed node needs to be reachable. Unreachable members are included in the result with an error message.
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.server
  - holdfast.persistence.read_only
seealso:
  - module: holdfast.persistence.valkey_cluster
"""

EXAMPLES = r"""
- name: Gather cluster information
  holdfast.persistence.valkey_cluster_info:
    host: 198.18.0.11
    port: 7001
    username: admin
    password: "{{ cluster_valkey_admin_password }}"
    tls: true
    ca_cert: /etc/holdfast/tls/ca.crt
    client_cert: /etc/holdfast/tls/valkey.pem
  register: valkey
  run_once: true

- name: Gather cluster information without TLS
  holdfast.persistence.valkey_cluster_info:
    host: 127.0.0.1
    port: 7001
  register: valkey
"""

RETURN = r"""
state:
  description: Cluster state reported by the server, either C(ok) or C(fail).
  returned: always
  type: str
  sample: ok
epoch:
  description: Current epoch of the cluster.
  returned: always
  type: int
  sample: 6
slots_assigned:
  description: Number of assigned slots.
  returned: always
  type: int
  sample: 16384
slots_ok:
  description: Number of slots whose owner is not flagged as down.
  returned: always
  type: int
  sample: 16384
primaries:
  description: Number of primaries that own slots.
  returned: always
  type: int
  sample: 3
replicas:
  description: Number of replicas.
  returned: always
  type: int
  sample: 3
agree:
  description: Whether all reachable members report the same slot owners, roles and epochs.
  returned: always
  type: bool
  sample: true
key_count:
  description: Total number of keys on all reachable primaries.
  version_added: 0.2.0
  returned: always
  type: int
  sample: 600
nodes:
  description: The cluster members. Primaries are ordered by their first slot, and each is followed by its replicas.
  returned: always
  type: list
  elements: dict
  sample:
    - id: 5b33d362e6f8cb77a6ef8fff63571c35b82bd527
      address: 198.18.0.11
      port: 7001
      hostname: ""
      role: primary
      primary: ""
      slots: 0-5461
      slot_count: 5462
      epoch: 1
      flags: []
      error: ""
      open_slots: ""
      version: 8.1.1
      link_up: true
      offset: 27873
      lag_bytes: null
      key_count: 208
      used_memory: 3257672
      max_memory: 67108864
  contains:
    id:
      description: Node ID.
      type: str
    address:
      description: The node's address within the cluster.
      type: str
    port:
      description: Client port.
      type: int
    hostname:
      description: Announced host name, or an empty string if none is set.
      type: str
    role:
      description: C(primary) or C(replica).
      type: str
    primary:
      description: ID of the node's primary. Empty if the node is a primary.
      type: str
    slots:
      description: Slot ranges owned by the node.
      type: str
    slot_count:
      description: Number of slots owned by the node.
      type: int
    open_slots:
      description: Slots being migrated to or from the node.
      type: str
    epoch:
      description: Configuration epoch.
      type: int
    flags:
      description: Node flags reported by the seed node.
      type: list
      elements: str
    error:
      description: Error message if the node is unreachable, otherwise empty.
      type: str
    version:
      description: Server version. This field and the replication, key and memory statistics are empty if the node is unreachable.
      type: str
    link_up:
      description: Whether the replication link is up. Always true for a primary.
      type: bool
    offset:
      description: Replication offset in bytes.
      type: int
    lag_bytes:
      description: Replication lag in bytes. Null if the replica or its primary is unreachable.
      type: int
    key_count:
      description: Number of keys.
      version_added: 0.2.0
      type: int
    used_memory:
      description: Memory usage in bytes.
      type: int
    max_memory:
      description: Memory limit for data in bytes, or 0 if unlimited.
      type: int
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.valkey import connection
from ..module_utils.valkey.member_status import inspect_cluster
from ..module_utils.valkey.module_runner import run_valkey_module


def run(module: AnsibleModule) -> dict[str, Any]:
    """Query the servers and return the module result. Raises OperationError, ValkeyError."""
    result = inspect_cluster(module.params)
    # In a template, `.keys` resolves to the dict method.
    for reported in (result, *result["nodes"]):
        reported["key_count"] = reported.pop("keys")
    return {"changed": False, **result}


def main() -> None:
    """Run the module."""
    argument_spec = {**connection.build_server_argument_spec(), **connection.build_argument_spec()}
    run_valkey_module(run, argument_spec)


if __name__ == "__main__":
    main()
