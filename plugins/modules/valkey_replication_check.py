#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check replication and placement in a Valkey cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_replication_check
short_description: Check slot coverage, replication and replica placement in a Valkey cluster
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Queries every declared node and returns any problems found, each with a suggested remedy.
  - Every slot must have exactly one owner and must not be in a migrating or importing state. Every primary must have enough replicas, all
    connected and within the lag limits. A replica must not share a host with its primary. If there are multiple zones, the two must also be
    in different zones.
  - A majority of the primaries must survive the loss of any one host or zone.
  - All nodes must agree on the topology and epochs and have the same number of databases. All primaries must have the same
    function libraries.
  - If O(sentinel_port) is set, the module checks the primary, its replicas and their Sentinels instead of slots and placement.
  - This module is read-only.
options:
  nodes:
    description:
      - All cluster nodes. Those with the state V(absent) are not checked.
      - O(nodes[].weight), O(nodes[].role) and O(nodes[].slots) are ignored.
  balancers:
    description: In replication mode, the load balancers that must route to the primary, in C(address:port) format.
    type: list
    elements: str
    default: []
    version_added: 0.3.0
  replicas:
    description: Minimum number of replicas per primary.
    type: int
    default: 1
  lag_warning:
    description: Warning threshold for replication lag, in bytes.
    type: int
    default: 1048576
  lag_critical:
    description: Critical threshold for replication lag, in bytes.
    type: int
    default: 67108864
  max_link_idle:
    description: Maximum number of seconds that a replication link can be idle.
    type: int
    default: 30
  wait:
    description:
      - Number of seconds to wait until no finding belongs to O(wait_for) or reaches O(fail_on).
      - The timeout starts over as long as a server is saving, receiving or loading the data for a replica or for its own start.
    type: float
    default: 0
    version_added: 0.4.0
  wait_for:
    description: Names of the rules that must be met. The module fails if they are not met within O(wait).
    type: list
    elements: str
    default: []
    version_added: 0.4.0
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.sentinel
  - holdfast.persistence.read_only
  - holdfast.persistence.read_only.check
  - holdfast.persistence.valkey_nodes
seealso:
  - module: holdfast.persistence.valkey_cluster
"""

EXAMPLES = r"""
- name: Fail on critical findings
  holdfast.persistence.valkey_replication_check:
    nodes: &nodes
      - {address: 198.18.0.11, port: 7001, host: node1, zone: a}
      - {address: 198.18.0.11, port: 7002, host: node1, zone: a}
      - {address: 198.18.0.12, port: 7001, host: node2, zone: b}
      - {address: 198.18.0.12, port: 7002, host: node2, zone: b}
      - {address: 198.18.0.13, port: 7001, host: node3, zone: c}
      - {address: 198.18.0.13, port: 7002, host: node3, zone: c}
    replicas: 1
    username: admin
    password: "{{ cluster_valkey_admin_password }}"
    tls: true
    ca_cert: /etc/holdfast/tls/ca.crt
    client_cert: /etc/holdfast/tls/valkey.pem
  run_once: true

- name: Report findings without failing the task
  holdfast.persistence.valkey_replication_check:
    nodes: *nodes
    replicas: 1
    fail_on: none
  register: check
  run_once: true
"""

RETURN = r"""
findings:
  description: The problems found, most severe first.
  returned: always
  type: list
  elements: dict
  sample:
    - rule: replicas_missing
      severity: warning
      where: node1:7001
      found: 1 replica
      allowed: at least 2
      remedy: "Recover the missing nodes. If all nodes are running, run site.yml (or valkey_cluster) to reconcile the cluster."
  contains:
    rule:
      description: Name of the rule.
      type: str
      sample: replica_on_primary_host
    severity:
      description: Severity of the finding. One of C(info), C(warning) or C(critical).
      type: str
    where:
      description: The affected node, host, zone or slots.
      type: str
    found:
      description: The state observed by the check.
      type: str
    allowed:
      description: The expected state.
      type: str
    remedy:
      description: The recommended action.
      type: str
worst:
  description: The highest severity, or null if there are no findings.
  returned: always
  type: str
  sample: warning
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils import health
from ..module_utils.errors import OperationError
from ..module_utils.host.polling import ProgressDeadline
from ..module_utils.host.progress.progress_file import ProgressFile
from ..module_utils.valkey.connection import ClientPool, ValkeyError, parse_connection_options
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import parse_declared_node
from ..module_utils.valkey.replication_check import ARGUMENTS, check_from_module_params
from ..module_utils.valkey.sync_progress import read_sync_progress

PAUSE_SECONDS = 0.5


def list_blocking_findings(findings: list[health.Finding], params: dict[str, Any]) -> list[health.Finding]:
    """Return the findings that make the module fail."""
    severe = health.filter_by_severity(findings, params["fail_on"])
    return [finding for finding in findings if finding in severe or finding.rule in params["wait_for"]]


def wait_for_findings(params: dict[str, Any]) -> list[health.Finding]:
    """Return the findings once none is blocking or the wait has stalled. Raises the last OperationError or ValkeyError."""
    deadline = ProgressDeadline(params["wait"])
    with ProgressFile("Waiting for Valkey") as progress:
        while True:
            try:
                findings = check_from_module_params(params)
                if not (blocking := list_blocking_findings(findings, params)) or deadline.is_expired:
                    return findings
                progress.publish(0, note=f"{blocking[0].where}: {blocking[0].found}")
            except (OperationError, ValkeyError):
                # Servers that are starting reject most commands.
                if deadline.is_expired:
                    raise
            with ClientPool(parse_connection_options(params)) as clients:
                deadline.record(
                    read_sync_progress(clients, (parse_declared_node(one).endpoint for one in params["nodes"]))
                )
            deadline.wait_to_retry(PAUSE_SECONDS)


def run(module: AnsibleModule) -> dict[str, Any]:
    """Return the findings, or fail if one reaches fail_on or belongs to wait_for. Raises OperationError, ValkeyError."""
    findings = wait_for_findings(module.params)
    result = {
        "findings": [health.finding_to_dict(finding) for finding in findings],
        "worst": health.find_highest_severity(findings),
    }
    bad = list_blocking_findings(findings, module.params)
    if bad:
        more = f" (and {len(bad) - 1} more)" if len(bad) > 1 else ""
        module.fail_json(msg=f"{bad[0]}{more}", **result)
    return {"changed": False, **result}


def main() -> None:
    """Run the module."""
    argument_spec = {
        **ARGUMENTS,
        "fail_on": {"type": "str", "choices": list(health.FAIL_ON), "default": "critical"},
        "wait": {"type": "float", "default": 0},
        "wait_for": {"type": "list", "elements": "str", "default": []},
    }
    run_valkey_module(run, argument_spec)


if __name__ == "__main__":
    main()
