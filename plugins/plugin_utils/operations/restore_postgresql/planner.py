# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Determine what remains of a restore or a rollback from the progress that the members have recorded. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ....module_utils.errors import OperationError
from ....module_utils.host.progress.unfinished_restore import FAIL, should_resume_restore
from ....module_utils.pgbackrest import restore_state
from ....module_utils.pgbackrest.restore_state import (
    PLANNED,
    RESTORING,
    ROLLED_BACK,
    ROLLING_BACK,
    MemberFacts,
    RestoreState,
)


@dataclass(frozen=True)
class RestoreAssignments:
    """The restore to work on, and the hosts that still need each part of it. state.plan is empty if a backup must be chosen."""

    state: RestoreState
    to_record: Sequence[str] = ()
    replicas_to_stop: Sequence[str] = ()
    primaries_to_stop: Sequence[str] = ()
    to_configure: Sequence[str] = ()
    to_restore: Sequence[str] = ()
    to_roll_back: Sequence[str] = ()
    primary_to_start: Sequence[str] = ()
    to_set_aside: Sequence[str] = ()
    replicas_to_start: Sequence[str] = ()
    to_finish: Sequence[str] = ()

    @property
    def disrupted_hosts(self) -> list[str]:
        """The hosts on which PostgreSQL is stopped or started."""
        stopped = [*self.replicas_to_stop, *self.primaries_to_stop]
        return sorted({*stopped, *self.primary_to_start, *self.replicas_to_start})


def plan_restore(
    hosts: Sequence[MemberFacts],
    request: Mapping[str, Any],
    *,
    delta: bool = False,
    new_id: str = "",
    choice: str = FAIL,
) -> RestoreAssignments:
    """Return the work of a new or resumed restore. choice is the value of restore_unfinished. Raises OperationError."""
    state = restore_state.find_unfinished_restore(hosts)
    restore_state.require_no_missed_rollback(state, hosts)
    if state and restore_state.is_open_to_clients(state, hosts):
        if resumed := _plan_resume_after_clients_connected(state, hosts, request, choice):
            return resumed
        state = None
    # No client has used the data of a restore that is not open yet, so that one resumes whatever the choice.
    if state is None:
        should_resume_restore(choice, "")
    elif state.phase in (ROLLING_BACK, ROLLED_BACK):
        raise OperationError(
            f"The rollback of restore {state.id} is incomplete", "Rerun the playbook with restore_action=rollback"
        )
    elif state.host not in _list_host_names(hosts):
        raise OperationError(
            f"Restore {state.id} was started on {state.host}, which is down",
            "Start that host, or revert with restore_action=rollback and restore again",
        )
    # Until data is touched the cluster may still run and fail over, so an earlier plan is not reused.
    if state is None or state.phase == PLANNED:
        serial = max(host.state.serial for host in hosts) + 1
        state = RestoreState(serial, new_id, find_most_advanced_member(hosts), PLANNED, delta)
    if state.delta != delta:
        raise OperationError(
            f"Restore {state.id} was started with restore_delta={state.delta}",
            "Rerun the playbook with the same restore_delta setting",
        )
    # The source of a clone keeps running, and may have expired the chosen backup or changed its timeline.
    if state.request != request or ("source" in request and state.phase == RESTORING):
        state = replace(state, request=request, plan={})
    others = [name for name in _list_host_names(hosts) if name != state.host]
    work = RestoreAssignments(
        state,
        to_record=[host.name for host in hosts if not state.plan or host.state.id != state.id],
        to_configure=[host.name for host in hosts if not host.configured],
        to_restore=[state.host],
        primary_to_start=[state.host],
        to_set_aside=others,
        replicas_to_start=others,
        to_finish=_list_host_names(hosts),
    )
    return _add_hosts_to_stop(work, hosts)


def _plan_resume_after_clients_connected(
    state: RestoreState, hosts: Sequence[MemberFacts], request: Mapping[str, Any], choice: str
) -> RestoreAssignments | None:
    """Return the work of a restore that is already open to clients, or None if a new restore should replace it."""
    own = [host for host in hosts if host.state.id == state.id]
    is_serving = any(host.running and host.primary for host in hosts)
    # The restored data may have been lost again.
    has_data = any(host.system_identifier and host.state.phase != PLANNED for host in own)
    matches = has_data and state.request == request
    if not should_resume_restore(
        choice, f"Restore {state.id} to {restore_state.describe_recovery_target(request)}" if matches else ""
    ):
        if is_serving and (matches or state.request != request):
            restore_state.require_no_unfinished_restore(hosts)
        return None
    old = [host.name for host in own if host.state.phase == PLANNED and not (host.running and host.primary)]
    work = RestoreAssignments(state, replicas_to_stop=old, to_set_aside=old, to_finish=_list_host_names(hosts))
    if state.host not in _list_host_names(own):
        return replace(work, replicas_to_start=[host.name for host in hosts if host.configured])
    others = [name for name in work.to_finish if name != state.host]
    return replace(work, primary_to_start=[state.host], replicas_to_start=others)


def plan_rollback(hosts: Sequence[MemberFacts]) -> RestoreAssignments:
    """Return the work that reverts an unfinished restore. Raises OperationError."""
    state = restore_state.find_unfinished_restore(hosts)
    if state is None and (missed := restore_state.find_host_that_missed_rollback(hosts)):
        alone, state = [missed.name], replace(missed.state, dcs_reset=False)
        return RestoreAssignments(
            state, replicas_to_stop=alone, to_roll_back=alone, replicas_to_start=alone, to_finish=alone
        )
    if state is None:
        raise OperationError("No restore is in progress, so there is nothing to roll back", restore_state.UNDO_REMEDY)
    if restore_state.is_open_to_clients(state, hosts):
        raise restore_state.build_rollback_too_late_error(state)
    if state.delta and state.phase != PLANNED:
        raise OperationError(
            f"Restore {state.id} is a delta restore and has already overwritten the data on {state.host}",
            "Rerun the restore, changing the target if necessary",
        )
    names, best = _list_host_names(hosts), find_most_advanced_member(hosts)
    if state.host not in names:
        # Whether that host had reset the DCS is unknown.
        state = replace(state, dcs_reset=True)
    work = RestoreAssignments(state, to_finish=names)
    if state.phase != ROLLED_BACK and (state.phase != PLANNED or state.dcs_reset):
        work = _add_hosts_to_stop(replace(work, to_roll_back=[state.host if state.host in names else best]), hosts)
    # On empty hosts, Patroni could initialize a new cluster.
    if not any(host.system_identifier for host in hosts):
        return work
    # With its state intact, Patroni elects the right leader. Without it, the first member to start wins.
    first = [best] if state.dcs_reset else []
    return replace(work, primary_to_start=first, replicas_to_start=[name for name in names if name not in first])


def list_parallel_replicas(
    work: RestoreAssignments, hosts: Sequence[MemberFacts], choice: str, repositories: Sequence[Mapping[str, Any]]
) -> list[str]:
    """Return the replicas that restore the backup at the same time as the primary. choice is the value of restore_parallel_replicas."""
    number = work.state.plan.get("repository")
    # The replicas would share a backup host's disks and network with the primary, and so delay the first write.
    is_shared = not any(one["number"] == number and one["type"] in ("s3", "azure") for one in repositories)
    # A clone's backup has the source's system identifier and unmasked data.
    if not (number and work.to_restore) or "source" in work.state.request:
        return []
    if choice == "never" or (choice == "auto" and is_shared):
        return []
    return [host.name for host in hosts if host.name in work.to_set_aside and not host.system_identifier]


def _add_hosts_to_stop(work: RestoreAssignments, hosts: Sequence[MemberFacts]) -> RestoreAssignments:
    replicas, primaries = ([host.name for host in hosts if host.primary == role] for role in (False, True))
    return replace(work, replicas_to_stop=replicas, primaries_to_stop=primaries)


def _list_host_names(hosts: Sequence[MemberFacts]) -> list[str]:
    return [host.name for host in hosts]


def find_most_advanced_member(hosts: Sequence[MemberFacts]) -> str:
    """Return the member on which a new restore runs, or that starts first after a rollback."""
    return max(hosts, key=lambda h: (h.running and h.primary, h.promotable, h.timeline, h.primary, h.position)).name
