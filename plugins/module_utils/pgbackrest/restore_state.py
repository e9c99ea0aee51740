# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The progress that a member records during an in-place restore, and what it means for the cluster. No I/O.

restore_host.py runs the steps, and plugin_utils/operations/restore_postgresql decides which member runs which.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..errors import OperationError

# Phases of the restore host.
PLANNED, RESTORING, RESTORED, VERIFIED = "planned", "restoring", "restored", "verified"
# A replica stays PLANNED until its data has been set aside.
REBUILDING = "rebuilding"
# All members are running. A failure in the remaining work, such as a backup, must not block other playbooks.
SERVING = "serving"
ROLLING_BACK, ROLLED_BACK, DONE = "rolling back", "rolled back", "done"
# In these phases, the data directory does not hold the original data.
REPLACED = (RESTORING, RESTORED, VERIFIED, ROLLING_BACK)
# Below Patroni's keys in etcd. A replica that crashed can replay its old WAL beyond the recovery target before Patroni notices.
MISSED_RESTORE_PREFIX = "missed-restore/"
UNDO_REMEDY = "To undo a restore, recover to a point in time just before that restore started"


@dataclass(frozen=True)
class RestoreState:
    """One host's record of a restore.

    serial orders restores. id names the preserved directories. host is the restore host. request contains the operator's options, and
    plan is the planner's result. locations maps this host's directories to their links in the data directory. copied_backup is the
    label of the backup that this replica has started to restore by itself.
    """

    serial: int = 0
    id: str = ""
    host: str = ""
    phase: str = DONE
    delta: bool = False
    dcs_reset: bool = False
    request: Mapping[str, Any] = field(default_factory=dict)
    plan: Mapping[str, Any] = field(default_factory=dict)
    locations: Mapping[str, str] = field(default_factory=dict)
    copied_backup: str = ""


@dataclass(frozen=True)
class MemberFacts:
    """The facts reported by one host.

    system_identifier, timeline, position (an LSN in bytes) and primary describe the original data, also after it has been set aside;
    all are zero if there is none. opened is true once Patroni has started PostgreSQL on the verified data. overrides lists the archiving
    parameters in postgresql.auto.conf. protected is true if the original data is not a clone.
    """

    name: str
    state: RestoreState = field(default_factory=RestoreState)
    system_identifier: int = 0
    timeline: int = 0
    position: int = 0
    primary: bool = False
    running: bool = False
    opened: bool = False
    configured: bool = True
    promotable: bool = True
    overrides: Sequence[str] = ()
    protected: bool = False


def parse_member_facts(facts: Mapping[str, Any]) -> MemberFacts:
    """Convert the result of the inspect step."""
    return MemberFacts(**{**facts, "state": RestoreState(**facts["state"])})


def find_unfinished_restore(hosts: Sequence[MemberFacts]) -> RestoreState | None:
    """Return the restore in progress with the phase of the whole cluster, or None."""
    newest = max((host.state for host in hosts), key=lambda state: (state.serial, state.id))
    states = {host.name: host.state for host in hosts if host.state.id == newest.id}
    phases = {state.phase for state in states.values()}
    # A host that was down when a restore ended still has it on record as unfinished.
    if DONE in phases:
        return None
    for phase in (SERVING, ROLLED_BACK, ROLLING_BACK):
        if phase in phases:
            return next(state for state in states.values() if state.phase == phase)
    return states.get(newest.host, newest)


def require_no_unfinished_restore(hosts: Sequence[MemberFacts]) -> None:
    """Raise OperationError if a restore is in progress."""
    state = find_unfinished_restore(hosts)
    require_no_missed_rollback(state, hosts)
    if state and state.phase != SERVING:
        raise OperationError(
            f"Restore {state.id} to {describe_recovery_target(state.request)} is incomplete (phase: {state.phase})",
            f"Rerun {describe_resume_command(state)}"
            + (
                ""
                if is_open_to_clients(state, hosts)
                else ", or run restore_postgresql.yml with restore_action=rollback"
            ),
        )


def describe_resume_command(state: RestoreState) -> str:
    """Return the playbook and options that finish a restore, for a message."""
    if state.phase in (ROLLING_BACK, ROLLED_BACK):
        return "restore_postgresql.yml with restore_action=rollback"
    if "source" in state.request:
        return "clone.yml with the same target and clone_sql, and restore_unfinished=resume"
    return "restore_postgresql.yml with the same target and restore_unfinished=resume"


def find_host_that_missed_rollback(hosts: Sequence[MemberFacts]) -> MemberFacts | None:
    """Return a restore host that was down when its restore was rolled back, and still has the restored data."""
    return next((host for host in hosts if host.state.phase in REPLACED and not host.opened), None)


def require_no_missed_rollback(state: RestoreState | None, hosts: Sequence[MemberFacts]) -> None:
    """Raise OperationError if no restore is in progress, but a host has missed a rollback."""
    if state is None and (host := find_host_that_missed_rollback(hosts)):
        raise OperationError(
            f"{host.name} missed the rollback of restore {host.state.id} and still has the restored data",
            "Run restore_postgresql.yml with restore_action=rollback",
        )


def describe_recovery_target(request: Mapping[str, Any]) -> str:
    """Return the recovery target of a request for a message."""
    others = ("type", "target", "source", "sql")
    options = [f"restore_{key}={value}" for key, value in request.items() if value and key not in others]
    source = f"of {request['source']}" if "source" in request else ""
    return " ".join(filter(None, [request["type"], request["target"], *options, source]))


def is_open_to_clients(state: RestoreState, hosts: Sequence[MemberFacts]) -> bool:
    """Return whether Patroni has started PostgreSQL on the restored data."""
    return any(host.opened or host.state.phase in (REBUILDING, SERVING) for host in hosts if host.state.id == state.id)


def build_rollback_too_late_error(state: RestoreState) -> OperationError:
    """Return the error for a rollback after clients could connect."""
    return OperationError(
        f"Restore {state.id} cannot be rolled back because the restored cluster is already accepting connections",
        f"Rerun {describe_resume_command(state)}. {UNDO_REMEDY}",
    )
