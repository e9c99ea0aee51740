# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide whether a stopped member lacks data that the cluster has, for example after a VM was reverted to a snapshot. No I/O.

Patroni promotes a member that still holds the leader lock without comparing it with the others, which are then rewound. Otherwise,
it compares WAL positions after crash recovery, which can move an outdated primary ahead of its replicas by up to a segment.

Sources: patroni/ha.py (recover, is_healthiest_node) and patroni/dcs/__init__.py (the keys) of Patroni 3.0.2 to 4.1.5.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from .slots import to_slot_name


class WalPosition(NamedTuple):
    """The end of a member's WAL. lsn is in bytes. A later timeline is ahead of an earlier one, and zeros stand for no data."""

    timeline: int = 0
    lsn: int = 0

    def __str__(self) -> str:
        return f"{self.lsn >> 32:X}/{self.lsn & 0xFFFFFFFF:X} on timeline {self.timeline}"


@dataclass(frozen=True)
class PatroniDcsState:
    """What Patroni has recorded in etcd.

    is_lost: whether etcd has no record of the cluster. A restore or an upgrade leaves one.
    leaders: the holder of the leader lock, and the last leader according to the synchronous state.
    quorum: the number of other members that a candidate must compare itself with.
    leader_lsn: the last LSN that a leader reported.
    slot_lsns: the LSN that each member has confirmed, by slot name. Patroni 3 does not record these.
    timeline_ends: the LSN at which each earlier timeline ended.
    """

    is_lost: bool
    leaders: frozenset[str]
    quorum: int
    leader_lsn: int
    slot_lsns: Mapping[str, int]
    timeline_ends: Mapping[int, int]


def parse_dcs_state(values: Mapping[str, str]) -> PatroniDcsState:
    """Parse the values of Patroni's keys, given by their names below the cluster's prefix. Raises ValueError."""
    status, sync = (json.loads(values.get(name) or "{}") for name in ("status", "sync"))
    return PatroniDcsState(
        is_lost=not values.get("initialize") and not status,
        leaders=frozenset(filter(None, (values.get("leader"), sync.get("leader")))),
        quorum=int(sync.get("quorum") or 0),
        leader_lsn=int(status.get("optime") or 0),
        slot_lsns=status.get("slots") or {},
        timeline_ends={line[0]: line[1] for line in json.loads(values.get("history") or "[]")},
    )


def parse_wal_position(state: Mapping[str, Any], system: str) -> WalPosition | None:
    """Return the position in a response to GET /patroni, or None if it has none. Data with another system identifier does not count."""
    if state.get("role") == "uninitialized" or state.get("database_system_identifier", system) != system:
        return WalPosition()
    lsns = [state.get("xlog", {}).get(name) or 0 for name in ("location", "received_location", "replayed_location")]
    return WalPosition(state["timeline"], max(lsns)) if state.get("timeline") and any(lsns) else None


def find_election_blocker(
    name: str, own: WalPosition, was_primary: bool, records: PatroniDcsState, peers: Mapping[str, WalPosition | None]
) -> str:
    """Return why a member must not take part in an election, or an empty string if it may.

    was_primary: whether the data directory was last used by a primary.
    peers: the position of every other member, or None if it is unknown.
    """
    confirmed = records.slot_lsns.get(to_slot_name(name), 0)
    recorded = WalPosition(max(records.timeline_ends, default=0) + 1, records.leader_lsn)
    if was_primary or name in records.leaders:
        # Patroni records a new timeline one cycle after the promotion, and a standby cluster records none.
        if own.timeline < recorded.timeline or own.lsn < recorded.lsn:
            return f"its WAL ends at {own}, but the last leader reached {recorded}"
    elif own.lsn < confirmed:
        return f"its WAL ends at {own}, but it had confirmed {WalPosition(own.timeline, confirmed)}"
    elif confirmed or records.quorum or (recorded.lsn and own >= recorded):
        # A replica may lag. It has lost nothing, or Patroni compares it with the others, who need its vote.
        return ""
    for peer, position in peers.items():
        if position is not None and own < position:
            return f"its WAL ends at {own}, but {peer} has reached {position}"
    if records.is_lost and (unknown := [peer for peer, position in peers.items() if position is None]):
        return f"etcd has no record of the cluster, and the WAL position of {', '.join(unknown)} is unknown"
    return ""
