#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reclaim space in an etcd cluster that is at or near its quota."""

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_defragment
short_description: Reclaim space in an etcd cluster that has reached its quota
version_added: 0.4.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - If any member's database exceeds 80% of the quota, the module compacts the history, defragments B(every) member (the leader last), and
    then disarms the NOSPACE alarm. This order prevents the next write from raising the alarm again.
  - Verifies that etcd accepts writes by granting and immediately revoking a lease.
  - Makes no changes if there is no alarm and every database has enough space.
  - Can be safely interrupted and rerun.
options:
  quota_mebibytes:
    description: Database size quota configured on the members, in MiB.
    type: int
    default: 2048
  defragment_timeout:
    description: Defragmentation timeout per member, in seconds. A member is unavailable while it is being defragmented.
    type: float
    default: 120
extends_documentation_fragment:
  - holdfast.persistence.etcd
attributes:
  check_mode:
    description: Runs the safety checks and reports pending changes.
    support: full
  diff_mode:
    description: Shows the changes to database sizes and alarms.
    support: full
"""

EXAMPLES = r"""
- name: Reclaim space in etcd
  holdfast.persistence.etcd_defragment:
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    username: root
    password: "{{ vault_etcd_root_password }}"
  run_once: true

- name: Preview the steps needed to reclaim space
  holdfast.persistence.etcd_defragment:
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    username: root
    password: "{{ vault_etcd_root_password }}"
  run_once: true
  check_mode: true
"""

RETURN = r"""
steps:
  description: Steps performed, in order. In check mode, the steps that would be performed.
  type: list
  elements: str
  returned: success
  sample: [compact the history, defragment node2, defragment node3, defragment node1, disarm the NOSPACE alarm]
sizes:
  description: Current database size in bytes, keyed by member name.
  type: dict
  returned: success
  sample: {node1: 20480, node2: 20480, node3: 20480}
"""

import dataclasses
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.etcd.client import EtcdClient, EtcdError, build_argument_spec, parse_connection_options
from ..module_utils.etcd.cluster import EtcdCluster
from ..module_utils.etcd.observe import wait_for_cluster_state
from ..module_utils.etcd.space import NOSPACE, MaintenanceStep, explain_remaining_space_shortage, plan_space_reclamation
from ..module_utils.module_runner import run_module

# ErrGRPCCompacted in api/v3rpc/rpctypes/error.go. An earlier run already compacted this revision.
COMPACTED = "required revision has been compacted"
# Timeout for a leader election.
ELECTION_SECONDS = 10.0


def compact_history(client: EtcdClient, cluster: EtcdCluster) -> None:
    """Compact all history and wait for the pages to be freed. Raises EtcdError."""
    revision = max(member.status.revision for member in cluster.members if member.status is not None)
    try:
        client.send_request("/v3/kv/compaction", {"revision": str(revision), "physical": True})
    except EtcdError as error:
        if COMPACTED not in error.message:
            raise


def disarm_alarms(client: EtcdClient, cluster: EtcdCluster) -> None:
    """Disarm all NOSPACE alarms. Raises EtcdError."""
    for alarm in cluster.alarms:
        if alarm.kind == NOSPACE:
            body = {"action": "DEACTIVATE", "memberID": alarm.member_id, "alarm": NOSPACE}
            client.send_request("/v3/maintenance/alarm", body)


def verify_etcd_writable(client: EtcdClient) -> None:
    """Test writes with a temporary lease. Raises EtcdError if etcd still rejects them."""
    lease = client.send_request("/v3/lease/grant", {"TTL": "30"})
    client.send_request("/v3/lease/revoke", {"ID": lease["ID"]})


def run_maintenance_steps(
    client: EtcdClient, cluster: EtcdCluster, steps: tuple[MaintenanceStep, ...], quota: int
) -> EtcdCluster:
    """Apply the steps and return the resulting cluster state. Raises EtcdError and OperationError."""
    for step in steps:
        if step.action == "compact":
            compact_history(client, cluster)
        elif step.member is not None:
            client.send_to_member(step.member.client_urls[0].rstrip("/"), "/v3/maintenance/defragment")
    after = wait_for_cluster_state(client, has_user=True, seconds=ELECTION_SECONDS)
    if reason := explain_remaining_space_shortage(after, quota):
        raise OperationError(reason)
    disarm_alarms(client, after)
    verify_etcd_writable(client)
    return wait_for_cluster_state(client, has_user=True, seconds=ELECTION_SECONDS)


def get_database_sizes(cluster: EtcdCluster) -> dict[str, int]:
    """Return database sizes in bytes, keyed by member name."""
    return {member.label: member.status.db_size for member in cluster.members if member.status is not None}


def format_diff(cluster: EtcdCluster) -> str:
    """Format sizes and alarms for diff output."""
    lines = [f"{name}: {size} bytes\n" for name, size in get_database_sizes(cluster).items()]
    return "".join(lines + [f"alarm {a.kind} on {cluster.get_member_name(a.member_id)}\n" for a in cluster.alarms])


def reclaim_space(module: AnsibleModule) -> dict[str, Any]:
    """Plan, apply and verify the changes, then return the module result. Raises EtcdError and OperationError."""
    params = module.params
    quota = params["quota_mebibytes"] * 1024**2
    connection = parse_connection_options(params)
    client = EtcdClient(connection)
    before = after = wait_for_cluster_state(client, has_user=True, seconds=ELECTION_SECONDS)
    steps = plan_space_reclamation(before, quota)
    if steps and not module.check_mode:
        client = EtcdClient(dataclasses.replace(connection, timeout=params["defragment_timeout"]))
        client.log_in()
        after = run_maintenance_steps(client, before, steps, quota)
        if left := plan_space_reclamation(after, quota):
            problem = f"a change did not take effect: {left[0].description}. Rerun the playbook."
            raise EtcdError(params["endpoints"][0], problem)
    return {
        "changed": bool(steps),
        "steps": [step.description for step in steps],
        "sizes": get_database_sizes(after),
        "diff": {"before": format_diff(before), "after": format_diff(after)},
    }


def main() -> None:
    """Run the module."""
    argument_spec = build_argument_spec() | {
        "quota_mebibytes": {"type": "int", "default": 2048},
        "defragment_timeout": {"type": "float", "default": 120},
    }
    failures = {OperationError: "Cannot reclaim space in etcd: {error}.", EtcdError: "{error}"}
    run_module(reclaim_space, argument_spec, failures)


if __name__ == "__main__":
    main()
