# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Upgrade stages and the actions permitted at each stage. No I/O.

During an in-place upgrade, a host's old data is intact until the new version writes to the shared files. After that, rollback requires
another host whose new server never started, and is possible only until clients write. A logical upgrade shares no files, so it can be
rolled back until the old data is deleted, at the cost of any writes since the cutover unless those are replicated back.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ..errors import OperationError

# Upgrade methods. A state without a method defaults to IN_PLACE.
IN_PLACE, LOGICAL = "in_place", "logical"
# Name of the publications and subscriptions in a logical upgrade, and the prefix of its slot names.
COPY_NAME = "holdfast_upgrade"
# Accept keyword that permits a rollback after clients have written.
ACCEPT_LOST_WRITES = "writes"
# Stages in order. PREPARED: a logical copy is replicating. READY: the new data exists, or a lagging host will clone it from the primary.
# STARTED: the new version may have written to the data.
PLANNED, PREPARED, STOPPING, STOPPED, READY, STARTED, RUNNING, OPEN, DONE = (
    "planned",
    "prepared",
    "stopping",
    "stopped",
    "ready",
    "started",
    "running",
    "open",
    "done",
)
ORDER = (PLANNED, PREPARED, STOPPING, STOPPED, READY, STARTED, RUNNING, OPEN, DONE)
# The stage reached by each step. Other steps can be repeated until the upgrade is complete.
_STAGE_AFTER_STEP = {
    "stop": STOPPED,
    "upgrade": READY,
    "link": READY,
    "start": RUNNING,
    "sort": OPEN,
    "open": OPEN,
    "switch": OPEN,
}


def has_reached_stage(state: Mapping[str, Any], stage: str) -> bool:
    """Return whether a host has reached or passed a stage."""
    return bool(state) and ORDER.index(state["reached"]) >= ORDER.index(stage)


def has_upgrade_record(state: Mapping[str, Any]) -> bool:
    """Return whether a host has a record of an unfinished upgrade. The record blocks nothing until a server is stopped."""
    return bool(state) and state["reached"] != DONE


def is_upgrading(state: Mapping[str, Any]) -> bool:
    """Return whether a host was stopped for an upgrade that is not finished."""
    return has_upgrade_record(state) and has_reached_stage(state, STOPPING)


def is_step_pending(step: str, state: Mapping[str, Any]) -> bool:
    """Return whether a mutating step still needs to run on a host."""
    if step in ("prepare", "make"):
        return not is_upgrading(state)
    if step in ("copy", "verify"):
        return has_upgrade_record(state) and not is_upgrading(state)
    # A logical upgrade leaves the old data intact, so it can be rolled back even after completion.
    if step in ("compare", "drain", "detach"):
        return bool(state.get("reverse")) and not (state.get("drained") and step != "detach")
    if step in ("cleanup", "tidy", "outdate", "stop_old", "unpublish") or (
        is_logical_upgrade(state) and step in ("back", "forget")
    ):
        return bool(state)
    return has_upgrade_record(state) and not has_reached_stage(state, _STAGE_AFTER_STEP.get(step, DONE))


def is_logical_upgrade(state: Mapping[str, Any]) -> bool:
    """Return whether the upgrade uses logical replication."""
    return state.get("way", IN_PLACE) == LOGICAL


def is_old_data_intact(state: Mapping[str, Any]) -> bool:
    """Return whether a host's old data is untouched by the new version, and not outdated by reverse replication on another host."""
    return not (has_reached_stage(state, STARTED) and (state.get("shares", False) or state.get("outdated", False)))


def has_rollback_data(state: Mapping[str, Any]) -> bool:
    """Return whether a host's old data is intact and contains all client writes."""
    return is_old_data_intact(state) and not state.get("late", False)


def require_same_versions(state: Mapping[str, Any], old: str, new: str) -> None:
    """Raise OperationError if an upgrade between different versions is in progress."""
    if is_upgrading(state) and (state["old"], state["new"]) != (old, new):
        raise OperationError(
            f"An upgrade from PostgreSQL {state['old']} to {state['new']} is incomplete (last step: {state['reached']})",
            "Complete the upgrade, or revert with upgrade_action=rollback",
        )


def require_safe_rollback(state: Mapping[str, Any], accepted: Collection[str] = ()) -> None:
    """Raise OperationError if a rollback would lose client writes, unless the loss is accepted and the old data is intact."""
    if not has_reached_stage(state, OPEN) or (is_logical_upgrade(state) and ACCEPT_LOST_WRITES in accepted):
        return
    raise OperationError(
        f"PostgreSQL {state['new']} is already accepting writes. Rolling back would discard them",
        "To roll back anyway, accept the data loss by setting upgrade_accept: writes"
        if is_logical_upgrade(state)
        else "To roll back, restore the last pre-upgrade backup on hosts running the old version",
    )


def require_upgrade_finished(state: Mapping[str, Any]) -> None:
    """Raise OperationError while the old data may still be needed."""
    if has_upgrade_record(state):
        raise OperationError(
            f"The upgrade to PostgreSQL {state['new']} is incomplete (last step: {state['reached']})",
            "Rerun the playbook to complete the upgrade, or revert with upgrade_action=rollback",
        )
