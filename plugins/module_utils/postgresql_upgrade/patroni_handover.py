# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Prepare Patroni's DCS state and access rules for the upgraded data while all members are stopped."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from ..etcd.keys import Keyspace
from ..patroni.config import UPGRADE_REVERSE_PREFIX, UPGRADE_SLOTS

# Patroni, replicas, checks and exporters can still connect while clients are blocked.
OWN_USERS = ("postgres", "replicator", "rewinder", "monitor")
# Keys that apply only to the previous data: the leader lock, synchronous state, failsafe members, pending switchover,
# timeline history and last leader LSN.
OBSOLETE_KEYS = ("leader", "sync", "failsafe", "failover", "history", "optime/leader")


def add_client_reject_rules(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a member's configuration that rejects client connections."""
    postgresql = config["postgresql"]
    kept = [line for line in postgresql["pg_hba"] if line.split()[2] in OWN_USERS]
    return {
        **config,
        "postgresql": {**postgresql, "pg_hba": [*kept, "local all all reject", "host all all all reject"]},
    }


def build_upgraded_dynamic_config(
    dynamic: Mapping[str, Any], member: Mapping[str, Any], *, logical: bool = False
) -> dict[str, Any]:
    """Return the dynamic configuration with maintenance mode cleared and version-specific settings added.

    The declared settings come from the `bootstrap` section of the member configuration. If logical is true, the settings
    needed only for the logical upgrade are removed.
    """
    declared = member.get("bootstrap", {}).get("dcs", {}).get("postgresql", {}).get("parameters", {})
    found = {
        name: value
        for name, value in (_strip_logical_upgrade_config(dynamic) if logical else dynamic).items()
        if name != "pause"
    }
    # After a rollback, Patroni would create the slots of the reverse replication on the old version.
    if slots := found.get("slots"):
        found["slots"] = {name: slot for name, slot in slots.items() if not name.startswith(UPGRADE_REVERSE_PREFIX)}
    postgresql = found.get("postgresql") or {}
    parameters = {**declared, **(postgresql.get("parameters") or {})}
    return {**found, "postgresql": {**postgresql, "parameters": parameters}} if parameters else found


def _strip_logical_upgrade_config(dynamic: Mapping[str, Any]) -> dict[str, Any]:
    """Return the dynamic configuration without the logical upgrade's ignore_slots entry and wal_level."""
    kept = [slot for slot in dynamic.get("ignore_slots") or [] if slot != UPGRADE_SLOTS]
    others = {name: value for name, value in dynamic.items() if name != "ignore_slots"}
    postgresql = dynamic.get("postgresql") or {}
    parameters = {name: value for name, value in (postgresql.get("parameters") or {}).items() if name != "wal_level"}
    return {
        **others,
        **({"ignore_slots": kept} if kept else {}),
        "postgresql": {**postgresql, "parameters": parameters},
    }


def replace_dcs_system_id(store: Keyspace, system: str, member: Mapping[str, Any], *, logical: bool = False) -> None:
    """Switch the cluster's system identifier, keeping the dynamic configuration. See update_dynamic_config for the arguments."""
    store.put("initialize", system)
    found = store.get("config")
    if found:
        configuration = build_upgraded_dynamic_config(json.loads(found.value), member, logical=logical)
        store.put("config", json.dumps(configuration, separators=(",", ":")))
    for name in OBSOLETE_KEYS:
        store.delete(name)
    # Keep the member slot names so that the new leader creates the slots immediately instead of in its next HA cycle.
    known = store.get("status")
    slots = json.loads(known.value) if known else {}
    kept = {"optime": 0, "retain_slots": slots.get("retain_slots") or []} if isinstance(slots, dict) else {"optime": 0}
    store.put("status", json.dumps(kept, separators=(",", ":")))
