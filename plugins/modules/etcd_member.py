#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Add, promote, move or remove an etcd cluster member."""

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_member
short_description: Add, promote, move or remove a member of an etcd cluster
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - A member joins as a learner, which does not count toward quorum, and is promoted once it has caught up.
  - A member that has lost its data is removed and added again, because it cannot safely vote under its old identity.
  - The module refuses to remove a member if the cluster would lose quorum or its fault tolerance would drop below O(fault_tolerance).
options:
  name:
    description: Name of the member.
    type: str
    required: true
  peer_url:
    description: Peer URL of the member, for example V(https://192.0.2.14:2380).
    type: str
    required: true
  state:
    description:
      - V(joined) adds the member to the cluster. If no existing member responds, nothing is changed; see RV(cluster_found).
      - V(voting) waits for the member to catch up and promotes it to a voter. The member must be running.
      - V(moved) changes the member's peer URL to O(peer_url). The member must then be started with the new address.
      - V(follower) ensures that the member is not the leader. If necessary, leadership is transferred to another voter, with preference
        given to those listed first in O(endpoints). Added in 0.3.0.
      - V(absent) removes the member, which causes its server to exit. The data remains on the host but cannot be reused.
    type: str
    choices: [joined, voting, moved, follower, absent]
    required: true
  data_dir:
    description:
      - The member's data directory on the target host. Used with O(state=joined).
      - If omitted, an existing member is assumed to still have its data.
    type: path
  fault_tolerance:
    description: Number of voter failures the cluster must still tolerate after a removal. Used with O(state=absent).
    type: int
    default: 1
  wait_timeout:
    description: Maximum number of seconds to wait for a leader to be elected or for a learner to catch up.
    type: float
    default: 60
extends_documentation_fragment:
  - holdfast.persistence.etcd
attributes:
  check_mode:
    description: Runs the safety checks and reports pending changes.
    support: full
  diff_mode:
    description: Shows the member list before and after the change.
    support: full
seealso:
  - module: holdfast.persistence.etcd_cluster_info
"""

EXAMPLES = r"""
- name: Add this host to the cluster
  holdfast.persistence.etcd_member:
    name: node4
    peer_url: https://192.0.2.14:2380
    state: joined
    data_dir: /var/lib/etcd/example
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    username: root
    password: "{{ vault_etcd_root_password }}"
  register: joined

- name: Update a member's peer URL
  holdfast.persistence.etcd_member:
    name: node3
    peer_url: https://192.0.2.23:2380
    state: moved
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    username: root
    password: "{{ vault_etcd_root_password }}"
  run_once: true

- name: Remove a failed member
  holdfast.persistence.etcd_member:
    name: node3
    peer_url: https://192.0.2.13:2380
    state: absent
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    username: root
    password: "{{ vault_etcd_root_password }}"
  run_once: true
"""

RETURN = r"""
cluster_found:
  description: Whether any cluster member responded.
  type: bool
  returned: success
  sample: true
steps:
  description: Steps performed, in order. In check mode, the steps that would be performed.
  type: list
  elements: str
  returned: success
  sample: ["add node4 (https://192.0.2.14:2380) as a learner"]
voting:
  description: Whether the member counts toward quorum.
  type: bool
  returned: success
  sample: false
initial_cluster:
  description:
    - Value of C(ETCD_INITIAL_CLUSTER) for the member's first start, to be used with C(ETCD_INITIAL_CLUSTER_STATE=existing).
    - Empty if the member already has data or the cluster is being bootstrapped.
  type: str
  returned: success
  sample: "node1=https://192.0.2.11:2380,node2=https://192.0.2.12:2380,node3=https://192.0.2.13:2380,node4=https://192.0.2.14:2380"
"""

import os
from dataclasses import replace
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.etcd.client import (
    PAUSE_SECONDS,
    EtcdClient,
    EtcdError,
    UnreachableError,
    build_argument_spec,
    parse_connection_options,
    retry_transient_errors,
)
from ..module_utils.etcd.cluster import EtcdCluster
from ..module_utils.etcd.leadership import transfer_leadership
from ..module_utils.etcd.membership import (
    DesiredMember,
    MembershipChange,
    find_member,
    format_initial_cluster,
    has_member_started,
    plan_membership_changes,
)
from ..module_utils.etcd.observe import wait_for_cluster_state
from ..module_utils.host.polling import Deadline
from ..module_utils.module_runner import run_module

# From api/v3rpc/rpctypes/error.go. ErrGRPCMemberNotLearner occurs if an earlier request succeeded but its response was lost.
NOT_CAUGHT_UP = "can only promote a learner member which is in sync with leader"
DONE_ALREADY = ("can only promote a learner member", "member not found")


def has_member_data(directory: str | None) -> bool | None:
    """Return whether the directory contains member data, or None if no directory was given."""
    return None if directory is None else os.path.isdir(os.path.join(directory, "member", "wal"))


def build_member_request(step: MembershipChange, peer_url: str) -> tuple[str, dict[str, Any]]:
    """Return the request path and body for a step."""
    if step.action == "add":
        return "/v3/cluster/member/add", {"peerURLs": [peer_url], "isLearner": True}
    if step.action == "update":
        return "/v3/cluster/member/update", {"ID": step.member_id, "peerURLs": [peer_url]}
    return f"/v3/cluster/member/{step.action}", {"ID": step.member_id}


def apply_membership_change(
    client: EtcdClient, step: MembershipChange, desired: DesiredMember, wait_timeout: float
) -> None:
    """Apply a step, retrying a promotion until the learner has caught up. Raises EtcdError."""
    path, body = build_member_request(step, desired.peer_url)
    deadline = Deadline(wait_timeout)
    while True:
        try:
            retry_transient_errors(lambda: client.send_request(path, body), deadline.remaining)
            return
        except EtcdError as error:
            # Check this first, because the message begins with one of DONE_ALREADY.
            if NOT_CAUGHT_UP in error.message:
                if not deadline.wait_to_retry(PAUSE_SECONDS):
                    raise
            elif step.action != "add" and any(message in error.message for message in DONE_ALREADY):
                return
            else:
                raise


def format_members(cluster: EtcdCluster, desired: DesiredMember, steps: tuple[MembershipChange, ...] = ()) -> str:
    """Format the member list for diff output, as it is expected to be after the steps."""
    members = {one.member_id: (one.label, one.is_learner, ", ".join(one.peer_urls)) for one in cluster.members}
    learners = {member.member_id for member in cluster.members if member.is_learner}
    for step in steps:
        if step.action == "remove":
            del members[step.member_id]
        else:
            is_learner = step.action == "add" or (step.action == "update" and step.member_id in learners)
            members[step.member_id] = (desired.name, is_learner, desired.peer_url)
    lines = (f"{name} ({'learner' if learns else 'voter'}) at {urls}\n" for name, learns, urls in members.values())
    return "".join(sorted(lines))


def build_result(cluster: EtcdCluster, desired: DesiredMember, steps: tuple[MembershipChange, ...]) -> dict[str, Any]:
    """Build the module result from the current cluster state."""
    member = find_member(cluster, desired)
    # A voter that has never started is a founding member and bootstraps from its own configuration.
    new = desired.has_data is False or (
        desired.has_data is None and member is not None and not has_member_started(member)
    )
    joins = desired.state == "joined" and member is not None and member.is_learner and new
    return {
        "changed": bool(steps),
        "cluster_found": True,
        "steps": [step.description for step in steps],
        "voting": member is not None and not member.is_learner,
        "initial_cluster": format_initial_cluster(cluster, desired) if joins else "",
    }


def transfer_leadership_away(module: AnsibleModule, cluster: EtcdCluster, desired: DesiredMember) -> dict[str, Any]:
    """Move the leadership away from the member, and return the module's result. Raises EtcdError and OperationError."""
    connection, member = parse_connection_options(module.params), find_member(cluster, desired)
    if member is None or not member.client_urls:
        raise OperationError(f"{desired.name} is not a running member of the cluster")

    def connect_to_member(endpoint: str) -> EtcdClient:
        client = EtcdClient(replace(connection, endpoints=(endpoint,)))
        if connection.username:
            client.log_in()
        return client

    target = transfer_leadership(connect_to_member, member.client_urls[0], connection.endpoints, module.check_mode)
    steps = [f"transfer leadership to {target}"] if target else []
    return {**build_result(cluster, desired, ()), "changed": bool(steps), "steps": steps}


def reconcile_membership(module: AnsibleModule) -> dict[str, Any]:
    """Plan, apply and verify the changes, then return the module result. Raises EtcdError and OperationError."""
    params, has_user = module.params, bool(module.params["username"])
    desired = DesiredMember(
        params["name"],
        params["peer_url"].rstrip("/"),
        params["state"],
        has_member_data(params["data_dir"]),
        params["fault_tolerance"],
    )
    try:
        client = EtcdClient(parse_connection_options(params))
        before = wait_for_cluster_state(client, has_user, 0 if desired.state == "joined" else params["wait_timeout"])
    except UnreachableError:
        if desired.state != "joined":
            raise
        return {"changed": False, "cluster_found": False, "steps": [], "voting": False, "initial_cluster": ""}
    if params["state"] == "follower":
        return transfer_leadership_away(module, before, desired)
    steps = plan_membership_changes(before, desired)
    if not steps or module.check_mode:
        diff = {"before": format_members(before, desired), "after": format_members(before, desired, steps)}
        return {**build_result(before, desired, steps), "diff": diff}
    for step in steps:
        apply_membership_change(client, step, desired, params["wait_timeout"])
    after = wait_for_cluster_state(client, has_user, params["wait_timeout"])
    if left := plan_membership_changes(after, desired):
        raise EtcdError(
            params["endpoints"][0],
            f"the membership change did not take effect: {left[0].description}. Rerun the playbook.",
        )
    return {
        **build_result(after, desired, steps),
        "diff": {"before": format_members(before, desired), "after": format_members(after, desired)},
    }


def main() -> None:
    """Run the module."""
    argument_spec = build_argument_spec() | {
        "name": {"type": "str", "required": True},
        "peer_url": {"type": "str", "required": True},
        "state": {"type": "str", "choices": ["joined", "voting", "moved", "follower", "absent"], "required": True},
        "data_dir": {"type": "path"},
        "fault_tolerance": {"type": "int", "default": 1},
        "wait_timeout": {"type": "float", "default": 60},
    }
    failures = {OperationError: "The etcd membership was not changed. {error}.", EtcdError: "{error}"}
    run_module(reconcile_membership, argument_spec, failures)


if __name__ == "__main__":
    main()
