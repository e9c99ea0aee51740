# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What Patroni is told about the new data while no member of it runs: whose cluster it is, and who may connect until it is open. No I/O."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Protocol

from ...patroni.config import COPY_SLOTS

# Who connects while clients must not write yet: Patroni, replicas, checks, exporters.
OWN_USERS = ("postgres", "replicator", "rewinder", "monitor")
# What is true of the other data only: the lock of a member that was stopped, who had every commit, who may lead while etcd is away, a
# switchover that was asked for, timelines, and the position that a new leader may not be behind.
LEFT = ("leader", "sync", "failsafe", "failover", "history", "optime/leader")


class Store(Protocol):
    """Patroni's keys in etcd."""

    def get(self, name: str) -> Any:
        """Return what a key holds, None where it does not exist."""

    def put(self, name: str, value: str) -> None:
        """Write a key."""

    def delete(self, name: str) -> None:
        """Delete a key, if it is there."""


def closed(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return a member's configuration that lets no client in."""
    postgresql = config["postgresql"]
    kept = [line for line in postgresql["pg_hba"] if line.split()[2] in OWN_USERS]
    return {
        **config,
        "postgresql": {**postgresql, "pg_hba": [*kept, "local all all reject", "host all all all reject"]},
    }


def with_new_settings(dynamic: Mapping[str, Any], member: Mapping[str, Any], *, copied: bool = False) -> dict[str, Any]:
    """Return a dynamic configuration without the maintenance mode, and with settings that only another version has.

    Parameters: member, a member's configuration, whose section `bootstrap` has those that the inventory declares for it; copied, whether
    the data is a copy, which needs nothing of what let it follow.
    """
    declared = member.get("bootstrap", {}).get("dcs", {}).get("postgresql", {}).get("parameters", {})
    found = {name: value for name, value in (_alone(dynamic) if copied else dynamic).items() if name != "pause"}
    postgresql = found.get("postgresql") or {}
    parameters = {**declared, **(postgresql.get("parameters") or {})}
    return {**found, "postgresql": {**postgresql, "parameters": parameters}} if parameters else found


def _alone(dynamic: Mapping[str, Any]) -> dict[str, Any]:
    """Return a dynamic configuration without the entry for the slots of a copy, and without the WAL level that came with it."""
    kept = [slot for slot in dynamic.get("ignore_slots") or [] if slot != COPY_SLOTS]
    others = {name: value for name, value in dynamic.items() if name != "ignore_slots"}
    postgresql = dynamic.get("postgresql") or {}
    parameters = {name: value for name, value in (postgresql.get("parameters") or {}).items() if name != "wal_level"}
    return {
        **others,
        **({"ignore_slots": kept} if kept else {}),
        "postgresql": {**postgresql, "parameters": parameters},
    }


def hand_over(store: Store, system: str, member: Mapping[str, Any], *, copied: bool = False) -> None:
    """Let data with another system identifier be the cluster's. The dynamic configuration stays. member, copied: of with_new_settings."""
    store.put("initialize", system)
    found = store.get("config")
    if found:
        configuration = with_new_settings(json.loads(found.value), member, copied=copied)
        store.put("config", json.dumps(configuration, separators=(",", ":")))
    for name in LEFT:
        store.delete(name)
    # Slots of the members by name: a new leader makes these at once, so that nobody waits for its next turn.
    known = store.get("status")
    slots = json.loads(known.value) if known else {}
    kept = {"optime": 0, "retain_slots": slots.get("retain_slots") or []} if isinstance(slots, dict) else {"optime": 0}
    store.put("status", json.dumps(kept, separators=(",", ":")))
