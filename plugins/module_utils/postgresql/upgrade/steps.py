# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""How far an upgrade is on a host, and what that allows. No I/O.

In place, the old data is whole until a server of the new version has written to the files that both share. From then on this host has no
way back of its own; another one, whose new server never ran, still has it until clients write. A copy shares nothing: its way back stays
open until the old data goes, and loses what clients have written since.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ...refusal import Refusal

# The ways. A state that names none is of the first.
IN_PLACE, LOGICAL = "in_place", "logical"
# Of the publication in each old database and the subscription in each new one while a copy follows, and the begin of the slots' names.
COPY = "holdfast_upgrade"
# What an operator accepts to go back after clients have written.
WRITES = "writes"
# In their order. PREPARED: a copy follows. READY: the new data stands, or will be copied from the primary as the host was late.
# STARTED: the new version may have written to it.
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
# How far each step brings a host. The others can be repeated until the end.
_REACHES = {
    "stop": STOPPED,
    "upgrade": READY,
    "link": READY,
    "start": RUNNING,
    "sort": OPEN,
    "open": OPEN,
    "switch": OPEN,
}


def reached(state: Mapping[str, Any], mark: str) -> bool:
    """Return whether a host is as far as a mark, or farther."""
    return bool(state) and ORDER.index(state["reached"]) >= ORDER.index(mark)


def is_noted(state: Mapping[str, Any]) -> bool:
    """Return whether a host has a note of an upgrade that is not finished. Until something was stopped it binds nobody."""
    return bool(state) and state["reached"] != DONE


def is_under_way(state: Mapping[str, Any]) -> bool:
    """Return whether a host was stopped for an upgrade that is not finished."""
    return is_noted(state) and reached(state, STOPPING)


def is_left(step: str, state: Mapping[str, Any]) -> bool:
    """Return whether a step that changes something still has something to do on a host."""
    if step in ("prepare", "make"):
        return not is_under_way(state)
    if step in ("copy", "prove"):
        return is_noted(state) and not is_under_way(state)
    # A copy leaves the old data as it is, so that there is a way back after the end, too.
    if step in ("cleanup", "tidy") or (is_copy(state) and step in ("back", "forget")):
        return bool(state)
    return is_noted(state) and not reached(state, _REACHES.get(step, DONE))


def is_copy(state: Mapping[str, Any]) -> bool:
    """Return whether the new data is a copy that follows by logical replication."""
    return state.get("way", IN_PLACE) == LOGICAL


def is_whole(state: Mapping[str, Any]) -> bool:
    """Return whether no server of the new version has written to the old data of a host."""
    return not (reached(state, STARTED) and state.get("shares", False))


def can_lead_back(state: Mapping[str, Any]) -> bool:
    """Return whether the old data of a host is all that clients have written."""
    return is_whole(state) and not state.get("late", False)


def refuse_another(state: Mapping[str, Any], old: str, new: str) -> None:
    """Raise Refusal where an upgrade between other versions is under way."""
    if is_under_way(state) and (state["old"], state["new"]) != (old, new):
        raise Refusal(
            f"an upgrade from PostgreSQL {state['old']} to {state['new']} is not finished (reached: {state['reached']})",
            "Run it to its end, or go back with upgrade_action=back",
        )


def refuse_back(state: Mapping[str, Any], accepted: Collection[str] = ()) -> None:
    """Raise Refusal where going back would lose what clients have written, unless that is accepted and the old data is whole."""
    if not reached(state, OPEN) or (is_copy(state) and WRITES in accepted):
        return
    raise Refusal(
        f"clients write to PostgreSQL {state['new']} already, which the old data knows nothing of",
        "To lose what they have written since, accept it (accept: writes)"
        if is_copy(state)
        else "To have the state before the upgrade, restore the last backup made before it on hosts that have the old version",
    )


def refuse_cleanup(state: Mapping[str, Any]) -> None:
    """Raise Refusal while the old data may still be needed."""
    if is_noted(state):
        raise Refusal(
            f"the upgrade to PostgreSQL {state['new']} is not finished (reached: {state['reached']})",
            "Finish it by running the playbook again, or go back with upgrade_action=back",
        )
