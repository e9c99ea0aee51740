#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather Patroni cluster status, optionally waiting for an expected state."""

from __future__ import annotations

DOCUMENTATION = r"""
module: patroni_cluster_info
short_description: Gather Patroni cluster status
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Returns members, roles, timelines, replication lag, pending restarts and promotion history from a member's REST API.
  - If O(expect) is set, the module waits up to O(wait) seconds for the cluster to reach that state and fails on timeout.
    It reports progress while it waits.
options:
  expect:
    description: Conditions that the cluster must meet.
    type: dict
    suboptions:
      leader:
        description: Whether to require a running leader.
        type: bool
        default: true
      members:
        description: Names of the members that must be healthy and on the leader's timeline.
        type: list
        elements: str
        default: []
      minimum_synchronous:
        description: Minimum number of healthy synchronous or quorum standbys.
        type: int
        default: 0
      maximum_lag:
        description: Maximum replication lag for O(expect.members), in bytes. If omitted, lag is not checked.
        type: int
      preconditions:
        description: Whether to require that Patroni is not paused and that no switchover or restart is scheduled.
        type: bool
        default: false
        version_added: 0.4.0
  wait:
    description:
      - Number of seconds to wait for the expected state.
      - The timeout starts over whenever a member in O(expect.members) reduces its lag. With O(unit), it also starts over as long as the
        member on this host is being copied, is recovering or is shutting down, and its processes are working.
    type: float
    default: 0
  wake:
    description: Whether to trigger the member's HA loop every second while waiting, instead of every C(loop_wait) seconds. This speeds up
      bootstrapping.
    type: bool
    default: false
    version_added: 0.3.0
  monitor_user:
    description: PostgreSQL user with the C(pg_monitor) role. The module connects to the leader as this user to report RV(copies).
    type: str
    default: rewinder
  monitor_password:
    description: Password for O(monitor_user). If omitted, base backup progress is not queried.
    type: str
  monitor_cert:
    description: PEM file with the client certificate and key of O(monitor_user). Defaults to O(client_cert).
    type: path
    version_added: 0.4.0
  unit:
    description:
      - Name of Patroni's systemd unit on this host, which must be the host of O(url).
      - On failure, the error includes the unit's latest journal entries and PostgreSQL's latest FATAL messages.
    type: str
extends_documentation_fragment:
  - holdfast.persistence.patroni
  - holdfast.persistence.read_only
"""

EXAMPLES = r"""
- name: Find the leader
  holdfast.persistence.patroni_cluster_info:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
  register: cluster

- name: Wait for a new replica to finish cloning and start streaming
  holdfast.persistence.patroni_cluster_info:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
    wait: 300
    expect:
      members: [node1]
    unit: patroni.service
"""

RETURN = r"""
scope:
  description: Cluster name. Empty on Patroni 3.0.
  type: str
  returned: success
  sample: orders
leader:
  description: Name of the member that holds the leader lock, or an empty string if there is no leader.
  type: str
  returned: success
  sample: node1
standby:
  description: Whether this is a standby cluster, whose leader replicates from another site.
  type: bool
  returned: success
  sample: false
  version_added: 0.3.0
timeline:
  description: The leader's timeline.
  type: int
  returned: success
  sample: 2
synchronous:
  description: Names of the synchronous or quorum standbys.
  type: list
  elements: str
  returned: success
  sample: [node2, node3]
pending_restart:
  description: Names of the members with a pending restart.
  type: list
  elements: str
  returned: success
  sample: [node3]
paused:
  description: Whether Patroni is paused (maintenance mode).
  type: bool
  returned: success
  sample: false
members:
  description: All cluster members. Lag is in bytes, or null if unknown.
  type: list
  elements: dict
  returned: success
  sample:
    - {name: node1, role: leader, state: running, timeline: 1, lag: null, pending_restart: false}
    - {name: node2, role: quorum_standby, state: streaming, timeline: 1, lag: 0, pending_restart: false}
history:
  description: Promotion history, oldest first. C(lsn) is the WAL position in bytes.
  type: list
  elements: dict
  returned: success
  sample:
    - {timeline: 1, lsn: 50331808, reason: no recovery target specified, timestamp: "2026-11-26T04:12:43.511101+00:00", new_leader: node2}
config:
  description: The dynamic configuration, such as C(ttl), C(loop_wait) and C(synchronous_mode).
  type: dict
  returned: success
  sample: {ttl: 20, loop_wait: 5, retry_timeout: 5, synchronous_mode: quorum}
copies:
  description: Progress of members being cloned from the leader. Requires O(monitor_password). C(total) is 0 if no estimate is available.
  type: list
  elements: dict
  returned: success
  sample:
    - {member: node2, bytes: 3221225472, total: 12884901888}
busy:
  description: The other members that are copying or recovering, if the member at O(url) may only be waiting for them.
  type: list
  elements: str
  returned: failure
  sample: [node2]
  version_added: 0.4.0
unmet:
  description: One message for each unmet condition in O(expect).
  type: list
  elements: str
  returned: always
  sample: [node1 is not a member yet]
"""

import contextlib
import math

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import ProgressDeadline
from ..module_utils.host.progress.progress_file import ProgressFile, list_running_operations
from ..module_utils.host.systemd import journal
from ..module_utils.patroni import ha_loop, preconditions
from ..module_utils.patroni.cluster import (
    ExpectedClusterState,
    PatroniCluster,
    list_other_busy_members,
    list_unmet_expectations,
    measure_catch_up,
    parse_cluster,
)
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.member import PatroniMemberStatus, parse_member_status
from ..module_utils.patroni.member_progress import list_busy_programs, monitor_local_member
from ..module_utils.patroni.rest import PatroniClient, PatroniError, UntrustedCertificateError
from ..module_utils.postgresql.cluster_info import MONITOR_OPTIONS, build_cluster_info

PAUSE_SECONDS = 0.5
# Most waits end within a few seconds, so the pause starts at this length and grows with the time waited.
FIRST_PAUSE_SECONDS = 0.1


def check_cluster_expectations(
    client: PatroniClient, desired: ExpectedClusterState | None
) -> tuple[PatroniCluster, tuple[str, ...]]:
    """Return the cluster and the unmet expectations. A failed request counts as an unmet expectation.

    Raises PatroniError if the request fails and `desired` is None, and OperationError for an unexpected response.
    """
    try:
        cluster = parse_cluster(client.get("/cluster"))
        # After a restore, Patroni 4.0.7 acquires the leader lock one cycle before it writes the configuration, which the result needs.
        if desired and not list_unmet_expectations(cluster, desired):
            client.get("/config")
    except PatroniError as error:
        if desired is None or isinstance(error, UntrustedCertificateError):
            raise
        return PatroniCluster(), (str(error),)
    if desired is None:
        return cluster, ()
    violations = preconditions.check_paused_or_scheduled(cluster) if desired.preconditions else ()
    return cluster, (*list_unmet_expectations(cluster, desired), *map(preconditions.describe_violation, violations))


def query_own_status(client: PatroniClient) -> PatroniMemberStatus | None:
    """Return the status of the member at the URL, or None if it reports none. That must not hide why the wait failed."""
    try:
        return parse_member_status(client.get_allowing_503())
    except (OperationError, PatroniError):
        return None


def wait_for_cluster(
    client: PatroniClient, desired: ExpectedClusterState | None, wait: float, unit: str | None, wake: bool = False
) -> tuple[PatroniCluster, tuple[str, ...]]:
    """Poll check_cluster_expectations() until all expectations are met or `wait` seconds pass without progress."""
    deadline, woken, work = ProgressDeadline(wait), -math.inf, ""
    monitor = monitor_local_member(wait, unit) if unit else None
    with ProgressFile("Waiting for the cluster") as progress:
        while True:
            cluster, lines = check_cluster_expectations(client, desired)
            if not (desired and lines):
                return cluster, lines
            deadline.record(measure_catch_up(cluster, desired))
            if monitor and (programs := list_busy_programs(client, monitor)):
                deadline.restart()
                work = f"{', '.join(programs)} stopped making progress after {deadline.elapsed:.0f} s"
            if deadline.is_expired:
                positions = [one.position for one in list_running_operations() if unit and one.total]
                return cluster, tuple(filter(None, (*lines, work, *positions)))
            now = deadline.elapsed
            pause = min(PAUSE_SECONDS, FIRST_PAUSE_SECONDS + now / 30)
            # Every second attempt, so that the member can finish its cycle in between.
            if wake and cluster.leader and now - woken >= 2 * pause:
                woken = now
                # This fails if the member has not loaded the configuration yet, in which case it wakes on its next cycle.
                with contextlib.suppress(PatroniError):
                    ha_loop.trigger_ha_loops([client], ha_loop.build_noop_patch(client.get("/config")))
            progress.publish(0, note=lines[0])
            deadline.wait_to_retry(pause)


def read_journal_tail(module: AnsibleModule, unit: str | None) -> str:
    """Return a unit's latest journal entries for appending to an error message."""
    if not unit:
        return ""
    code, out, err = module.run_command(
        [module.get_bin_path("journalctl", required=True), *journal.build_journalctl_arguments(unit)]
    )
    return f" Latest journal entries for {unit}:\n{journal.extract_failure_excerpt(out) if code == 0 else err.strip()}"


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec=build_argument_spec(
            expect={
                "type": "dict",
                "options": {
                    "leader": {"type": "bool", "default": True},
                    "members": {"type": "list", "elements": "str", "default": []},
                    "minimum_synchronous": {"type": "int", "default": 0},
                    "maximum_lag": {"type": "int"},
                    "preconditions": {"type": "bool", "default": False},
                },
            },
            wait={"type": "float", "default": 0},
            wake={"type": "bool", "default": False},
            unit={"type": "str"},
            **MONITOR_OPTIONS,
        ),
        supports_check_mode=True,
    )
    expect = module.params["expect"]
    desired = ExpectedClusterState(**{**expect, "members": tuple(expect["members"])}) if expect else None
    try:
        client = create_client(module.params)
        cluster, lines = wait_for_cluster(
            client, desired, module.params["wait"], module.params["unit"], module.params["wake"]
        )
        if lines:
            message = "The cluster is not in the expected state: " + "; ".join(lines) + "."
            own = query_own_status(client) if cluster.members else None
            busy = list_other_busy_members(cluster, own.name) if own else []
            module.fail_json(
                msg=message + read_journal_tail(module, module.params["unit"]), unmet=list(lines), busy=busy
            )
        result = build_cluster_info(client, cluster, module.params)
    except (PatroniError, OperationError) as error:
        module.fail_json(msg=str(error), unmet=[])
    module.exit_json(changed=False, unmet=[], standby=cluster.is_standby, **result)


if __name__ == "__main__":
    main()
