#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Perform a Patroni switchover."""

from __future__ import annotations

DOCUMENTATION = r"""
module: patroni_switchover
short_description: Perform a Patroni switchover
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Promotes O(candidate) and waits until it accepts writes. By default, the synchronous standby with the least lag is promoted. The module
    fails before making changes if the switchover is not possible or would lose commits.
  - Clients are disconnected when the old primary stops, unless their pools are paused. Set O(pools) to pause PgBouncer on all load
    balancers immediately before the switchover.
  - To have the pools resume automatically, first run M(holdfast.persistence.pgbouncer_pool) with V(state=armed) on each load balancer. If
    Patroni rejects the switchover, this module resumes the pools.
  - Patroni can report a slow switchover as failed, so the module polls the cluster for up to O(wait) seconds to determine the outcome.
options:
  candidate:
    description: Name of the member to promote. By default, a member is chosen automatically.
      If the named member is already the leader, nothing is changed.
    type: str
    default: ""
  maximum_lag:
    description: Maximum replication lag of the candidate, in bytes.
    type: int
    default: 1048576
  other_zone:
    description: Whether the new leader must be in a different zone from the old one, according to O(zones).
    type: bool
    default: false
  zones:
    description: Mapping of member names to zones.
    type: dict
    default: {}
  ineligible:
    description: Members that must not be promoted, each with the reason to report.
    type: dict
    default: {}
    version_added: 0.4.0
  prepare:
    description:
      - If V(true), only validate the cluster, choose a candidate, and run CHECKPOINT to shorten the primary's shutdown. The checkpoint is
        repeated until it takes less than a second, with a maximum of three attempts. The task must run on the leader, as root or postgres.
    type: bool
    default: false
  socket_dir:
    description: PostgreSQL Unix socket directory on this host. Used with O(prepare).
    type: path
    default: /var/run/postgresql
  port:
    description: PostgreSQL port on this host. Used with O(prepare).
    type: int
    default: 5432
  wait:
    description: Maximum number of seconds to wait for the switchover to complete.
    type: float
    default: 30
  candidate_timeout:
    description: Maximum number of seconds to wait for a lagging or restarting candidate. Clients are unaffected during this time.
    type: float
    default: 30
extends_documentation_fragment:
  - holdfast.persistence.patroni
  - holdfast.persistence.patroni.pools
attributes:
  check_mode:
    description: Validates the cluster and reports which member would be promoted.
    support: full
  diff_mode:
    description: Shows the leader before and after the switchover.
    support: full
"""

EXAMPLES = r"""
- name: Switch over to an automatically selected standby
  holdfast.persistence.patroni_switchover:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem

- name: Switch over to node2 only if the current leader is in a different zone
  holdfast.persistence.patroni_switchover:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
    candidate: node2
    other_zone: true
    zones: {node1: east, node2: west}
"""

RETURN = r"""
previous_leader:
  description: Name of the leader before the switchover.
  type: str
  returned: success
  sample: node1
leader:
  description: Name of the new leader. In check mode or if O(prepare) is set, the name of the selected candidate.
  type: str
  returned: success
  sample: node2
ineligible:
  description: Reasons why members are ineligible for promotion, keyed by member name.
  type: dict
  returned: success
  sample: {node3: "is 73400320 bytes behind (maximum 1048576)"}
checkpoints:
  description: Duration of each CHECKPOINT in seconds.
  type: list
  elements: float
  returned: success
  sample: [0.21, 0.02]
locks:
  description: Advisory locks that are held across transactions. Returned when O(prepare=true).
  type: dict
  returned: success
  sample: {orderdb: [[822875848]]}
seconds:
  description: Time in seconds from the request until the new leader accepted writes.
  type: float
  returned: success
  sample: 1.3
pause_took:
  description: Time spent waiting for open transactions to finish on each load balancer, in seconds.
  type: dict
  returned: success
  sample: {node1: 0.01, node2: 0.02}
response:
  description: Patroni's response. Often empty, because the switchover can complete before Patroni responds.
  type: str
  returned: success
  sample: 'Successfully switched over to "node2"'
"""

import contextlib
import math
import threading
import time
from collections.abc import Callable
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import AggregateError, OperationError
from ..module_utils.host.polling import Deadline, poll, sleep
from ..module_utils.patroni import ha_loop
from ..module_utils.patroni.cluster import PatroniCluster, is_synchronous_mode_on, parse_cluster
from ..module_utils.patroni.config import get_logical_slots
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.rest import PatroniClient, PatroniError
from ..module_utils.patroni.switchover import (
    CandidateCriteria,
    SwitchoverPlan,
    can_switch_after_catch_up,
    plan_switchover,
)
from ..module_utils.pgbouncer.auto_resume import DEMOTION_SECONDS, is_running_primary
from ..module_utils.pgbouncer.remote_pools import POOLS_OPTION, connect_remote_pools
from ..module_utils.postgresql import lock_delay
from ..module_utils.postgresql import logical_slots as slots
from ..module_utils.postgresql.client import SqlClient, SqlError

POLL_SECONDS = 0.1
CATCH_UP_POLL_SECONDS = 0.5
CHECKPOINTS = 3
SHORT_CHECKPOINT_SECONDS = 1.0
RECONNECT_SECONDS = 1.0


class SwitchoverRequestThread(threading.Thread):
    """Sends POST /switchover in the background, because the response can lag by a second. Sets `response` or `error`."""

    def __init__(self, client: PatroniClient, chosen: SwitchoverPlan, timeout: float) -> None:
        super().__init__(daemon=True)
        self._client, self._timeout = client, timeout
        self._body = {"leader": chosen.leader, "candidate": chosen.candidate}
        self.response = ""
        self.error: PatroniError | None = None

    def run(self) -> None:
        """Send the request."""
        try:
            self.response = self._client.post("/switchover", self._body, self._timeout)
        except PatroniError as error:
            self.error = error

    @property
    def rejection_error(self) -> PatroniError | None:
        """The error if Patroni rejected the request. After a timeout or a missing response, the switchover may still succeed."""
        return self.error if self.error and self.error.status not in (None, 503) else None


def build_candidate_criteria(params: dict[str, Any], client: PatroniClient) -> CandidateCriteria:
    """Build the switchover requirements from the module options and cluster configuration. Raises PatroniError."""
    return CandidateCriteria(
        candidate=params["candidate"],
        maximum_lag=params["maximum_lag"],
        synchronous=is_synchronous_mode_on(client.get("/config")),
        other_zone=params["other_zone"],
        zones=params["zones"],
        ineligible=params["ineligible"],
    )


def choose_candidate(
    client: PatroniClient, desired: CandidateCriteria, candidate_timeout: float
) -> tuple[PatroniCluster, SwitchoverPlan]:
    """Return the cluster and the plan, waiting up to `candidate_timeout` seconds for transient problems.

    Raises AggregateError and PatroniError.
    """
    deadline = Deadline(candidate_timeout)
    while True:
        cluster = parse_cluster(client.get("/cluster"))
        try:
            return cluster, plan_switchover(cluster, desired)
        except AggregateError as error:
            if not candidate_timeout or not can_switch_after_catch_up(cluster, desired):
                raise
            # Patroni has no call that waits until a member has caught up.
            if not deadline.wait_to_retry(CATCH_UP_POLL_SECONDS):
                raise AggregateError((*error.problems, f"timed out after waiting {candidate_timeout:g} s")) from error


def run_checkpoints(socket_dir: str, port: int, leader: str) -> dict[str, Any]:
    """Checkpoint the local primary, and return the `checkpoints` and `locks` results. Raises OperationError."""
    taken: list[float] = []
    try:
        with SqlClient(socket_dir, port).connect() as connection:
            if connection.fetch_value("SELECT pg_is_in_recovery()"):
                raise OperationError(f"This host is a replica. Run the task on {leader}. Nothing was changed.")
            locks = lock_delay.read_long_held_advisory_locks(connection)
            while len(taken) < CHECKPOINTS and (not taken or taken[-1] > SHORT_CHECKPOINT_SECONDS):
                begun = time.monotonic()
                connection.execute("CHECKPOINT")
                taken.append(round(time.monotonic() - begun, 3))
    except SqlError as error:
        raise OperationError(f"CHECKPOINT on {leader} failed: {error.reason}") from error
    return {"checkpoints": taken, "locks": locks}


def wait_for_logical_slots(params: dict[str, Any], names: list[str], candidate: str) -> None:
    """Wait until the candidate has logical slots, which Patroni copies again after a rewind. Raises OperationError."""
    deadline = Deadline(params["candidate_timeout"])
    try:
        with SqlClient(params["socket_dir"], params["port"]).connect() as primary:
            while candidate in primary.fetch_column(slots.REPLICAS_WITHOUT_SLOTS, names):
                # The replica reports its slots with its next status update.
                if not deadline.wait_to_retry(CATCH_UP_POLL_SECONDS):
                    raise AggregateError(
                        (f"{candidate} is missing the logical slots {', '.join(names)} (run check.yml for details)",)
                    )
    except SqlError as error:
        raise OperationError(f"Cannot read the primary's replication slots: {error.reason}") from error


def disconnect_cdc_consumers(params: dict[str, Any], names: list[str]) -> None:
    """Disconnect consumers until the primary shuts down, which would wait for them to confirm all WAL. Their slots keep the rest."""
    # The shutdown ends this connection. After any other error, the switchover only takes longer.
    with (
        contextlib.suppress(SqlError),
        SqlClient(params["socket_dir"], params["port"]).connect() as primary,
    ):
        # A consumer may reconnect at any time.
        for _attempt in poll(math.inf, POLL_SECONDS / 5):
            primary.execute(slots.DISCONNECT_CONSUMERS, names)


def is_accepting_writes(client: PatroniClient) -> bool:
    """Return whether the member is the leader and has finished recovery."""
    try:
        return is_running_primary(client.get("/primary"))
    except PatroniError:
        return False


def has_leader_lock(client: PatroniClient) -> bool:
    """Return whether the member holds the leader lock, which it acquires before recovery ends."""
    try:
        client.get("/leader")
    except PatroniError:
        return False
    return True


def switch_over_with_paused_pools(
    params: dict[str, Any], client: PatroniClient, cluster: PatroniCluster, chosen: SwitchoverPlan
) -> dict[str, Any]:
    """Pause any pools and switch over, resuming the pools on failure. Raises OperationError and PatroniError."""
    # These load certificates and query Patroni, which clients should not have to wait for.
    candidate = cluster.find_member(chosen.candidate)
    new = create_client(params, candidate.api_url.removesuffix("/patroni") if candidate else "")
    config = client.get("/config")
    replicas = [
        create_client(params, member.api_url.removesuffix("/patroni"))
        for member in cluster.replicas
        if member.name != chosen.candidate and member.api_url
    ]
    # Otherwise, commits on the new primary would block until the next HA cycle of the remaining replicas.
    patch = ha_loop.build_noop_patch(config)
    waker = threading.Thread(target=ha_loop.trigger_ha_loops, args=(replicas, patch), daemon=True)
    if names := list(get_logical_slots(config)):
        threading.Thread(target=disconnect_cdc_consumers, args=(params, names), daemon=True).start()
    if not params["pools"]:
        return switch_over(client, new, chosen, waker, params["wait"])
    try:
        pools = connect_remote_pools(params["pools"], params["ca_cert"], params["client_cert"], params["timeout"])
        took = pools.pause(params["pools"]["pause_timeout"])
    except OperationError as error:
        problem = f"The switchover was canceled, and the connection pools are not paused. {error}."
        raise OperationError(problem) from error
    try:
        result = switch_over(client, new, chosen, waker, params["wait"])
    except (OperationError, PatroniError):
        # Each host eventually resumes its own pools, so a failure here must not mask the switchover error.
        with contextlib.suppress(OperationError):
            pools.resume()
        raise
    # The next task starts Python on every balancer, where it would compete with the pools while they reconnect.
    sleep(RECONNECT_SECONDS)
    return {**result, "pause_took": took}


def switch_over(
    client: PatroniClient, new: PatroniClient, chosen: SwitchoverPlan, waker: threading.Thread, wait: float
) -> dict[str, Any]:
    """Request the switchover and wait until `new` accepts writes. Returns seconds and response. Raises OperationError and PatroniError."""
    deadline = Deadline(wait)
    request = SwitchoverRequestThread(client, chosen, wait)

    def wait_for_new_leader(reached: Callable[[PatroniClient], bool]) -> None:
        while not reached(new):
            if request.rejection_error is not None:
                raise OperationError(
                    f"Patroni rejected the switchover: {request.rejection_error}. {chosen.leader} is still the leader."
                )
            # Patroni's response can lag by up to a second, so poll the candidate instead.
            if not deadline.wait_to_retry(POLL_SECONDS):
                raise OperationError(format_timeout_error(client, chosen, wait, request))

    request.start()
    request.join(DEMOTION_SECONDS)
    wait_for_new_leader(has_leader_lock)
    waker.start()
    wait_for_new_leader(is_accepting_writes)
    return {"seconds": round(deadline.elapsed, 3), "response": request.response}


def format_timeout_error(
    client: PatroniClient, chosen: SwitchoverPlan, wait: float, request: SwitchoverRequestThread
) -> str:
    """Build the error message for a switchover that timed out. Raises PatroniError and OperationError."""
    now = parse_cluster(client.get("/cluster")).leader
    said = request.response or (str(request.error) if request.error else "none")
    who = f"{now.name if now else 'no member'} holds the leader lock"
    return (
        f"{chosen.candidate} is not accepting writes after {wait:g} s ({who}). Response from Patroni: {said}. "
        "Check journalctl -u patroni on the old leader and the candidate, then retry the switchover."
    )


def plan_and_switch_over(module: AnsibleModule) -> dict[str, Any]:
    """Plan and perform the switchover, and return the module result."""
    client = create_client(module.params)
    cluster, chosen = choose_candidate(
        client, build_candidate_criteria(module.params, client), module.params["candidate_timeout"]
    )
    result: dict[str, Any] = {
        "changed": False,
        "previous_leader": chosen.leader,
        "leader": chosen.candidate,
        "ineligible": dict(chosen.ineligible),
        "checkpoints": [],
        "locks": {},
        "seconds": 0.0,
        "pause_took": {},
        "response": "",
    }
    if not chosen.is_leader_changing:
        return result
    if module.params["prepare"]:
        if names := list(get_logical_slots(client.get("/config"))):
            wait_for_logical_slots(module.params, names, chosen.candidate)
        if not module.check_mode:
            result |= run_checkpoints(module.params["socket_dir"], module.params["port"], chosen.leader)
        return result
    if not module.check_mode:
        result.update(switch_over_with_paused_pools(module.params, client, cluster, chosen))
    result["changed"] = True
    result["diff"] = {"before": f"leader {chosen.leader}\n", "after": f"leader {chosen.candidate}\n"}
    return result


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec=build_argument_spec(
            candidate={"type": "str", "default": ""},
            maximum_lag={"type": "int", "default": 1048576},
            other_zone={"type": "bool", "default": False},
            zones={"type": "dict", "default": {}},
            ineligible={"type": "dict", "default": {}},
            prepare={"type": "bool", "default": False},
            socket_dir={"type": "path", "default": "/var/run/postgresql"},
            port={"type": "int", "default": 5432},
            pools=POOLS_OPTION,
            candidate_timeout={"type": "float", "default": 30},
            wait={"type": "float", "default": 30},
        ),
        supports_check_mode=True,
    )
    try:
        module.exit_json(**plan_and_switch_over(module))
    except AggregateError as error:
        module.fail_json(msg=f"Cannot switch over: {error}. Nothing was changed.", problems=list(error.problems))
    except (OperationError, PatroniError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
