# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse replication state reported by PostgreSQL and Patroni. No I/O.

Sources: PostgreSQL manual, "The Cumulative Statistics System" (pg_stat_replication, pg_stat_wal_receiver, pg_stat_archiver),
"pg_replication_slots", "synchronous_standby_names"; Patroni's REST API (/cluster, /config). Sizes are in bytes, times in seconds
and ages in transactions. LSNs are integers.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from ..errors import OperationError
from ..patroni.cluster import PatroniCluster, parse_cluster
from .pooled_sessions import BackendSession

# Name prefixes of slots used by logical upgrades, reverse replication and initial table synchronization.
TRANSIENT_SLOTS = ("holdfast_reverse_", "holdfast_upgrade", "pg_")


@dataclass(frozen=True)
class WalSender:
    """A row of pg_stat_replication."""

    application_name: str
    state: str
    sync_state: str
    replay_lsn: int | None
    replay_lag_seconds: float | None


@dataclass(frozen=True)
class ReplicationSlot:
    """A row of pg_replication_slots."""

    name: str
    kind: str
    active: bool
    restart_lsn: int | None
    wal_status: str | None
    confirmed_lsn: int | None = None


@dataclass(frozen=True)
class ArchiverState:
    """pg_stat_archiver and related settings. Times are Unix timestamps, and backlog is the number of unarchived WAL files.

    overridden names the archiving parameters that ALTER SYSTEM has set.
    """

    enabled: bool
    failed: int = 0
    last_failed: float | None = None
    last_failed_wal: str | None = None
    last_archived: float | None = None
    backlog: int = 0
    overridden: str = ""


@dataclass(frozen=True)
class WalReceiver:
    """A pg_stat_wal_receiver row, which exists only while a WAL receiver is running."""

    timeline: int | None


@dataclass(frozen=True)
class ServerState:
    """State of a PostgreSQL server. If the query failed, error is set and the state fields keep their defaults."""

    name: str
    address: str
    error: str | None = None
    in_recovery: bool = False
    timeline: int | None = None
    lsn: int = 0
    received_lsn: int | None = None
    replay_paused: bool = False
    replay_idle: bool = False
    replay_age_seconds: float | None = None
    replay_stalled: bool = False
    synchronous_standby_names: str = ""
    synchronous_commit: str = "on"
    senders: tuple[WalSender, ...] = ()
    slots: tuple[ReplicationSlot, ...] = ()
    archiver: ArchiverState = field(default_factory=lambda: ArchiverState(enabled=False))
    receiver: WalReceiver | None = None
    xid_ages: Mapping[str, int] = field(default_factory=dict)
    multixact_ages: Mapping[str, int] = field(default_factory=dict)
    checksum_failures: Mapping[str, int] = field(default_factory=dict)
    prepared_seconds: float | None = None
    pending_restart: tuple[str, ...] = ()
    rewind_lacks: tuple[str, ...] = ()
    sessions: tuple[BackendSession, ...] = ()

    @property
    def is_primary(self) -> bool:
        """Whether the server is reachable and accepts writes."""
        return self.error is None and not self.in_recovery

    @property
    def is_replica(self) -> bool:
        """Whether the server is reachable and in recovery."""
        return self.error is None and self.in_recovery


@dataclass(frozen=True)
class PatroniClusterView:
    """Patroni's /cluster and the part of /config that replication depends on. slots names the permanent slots."""

    cluster: PatroniCluster
    synchronous_mode: str = "off"
    synchronous_node_count: int = 1
    slots: tuple[str, ...] = ()


@dataclass(frozen=True)
class SyncStandbyNames:
    """Parsed synchronous_standby_names. method is "any", "first", or empty for asynchronous replication."""

    method: str = ""
    count: int = 0
    names: tuple[str, ...] = ()


def parse_lsn(text: str | None) -> int | None:
    """Convert an LSN such as 16/B374D848 to a byte offset, passing None through. Raises OperationError."""
    if text is None:
        return None
    found = re.fullmatch(r"([0-9A-Fa-f]{1,8})/([0-9A-Fa-f]{1,8})", text)
    if not found:
        raise OperationError(f"{text!r} is not an LSN of the form 16/B374D848")
    return (int(found[1], 16) << 32) + int(found[2], 16)


def parse_standby_names(text: str) -> SyncStandbyNames:
    """Parse any supported form of synchronous_standby_names. Raises OperationError."""
    text = text.strip()
    if not text:
        return SyncStandbyNames()
    found = re.fullmatch(
        r"(?:(?P<method>ANY|FIRST)\s+)?(?P<count>\d+)\s*\((?P<names>.*)\)", text, re.IGNORECASE | re.DOTALL
    )
    if found:
        method = (found["method"] or "first").lower()
        return SyncStandbyNames(method, int(found["count"]), _parse_name_list(found["names"]))
    return SyncStandbyNames("first", 1, _parse_name_list(text))


def _parse_name_list(text: str) -> tuple[str, ...]:
    name = r'\s*(?:"((?:[^"]|"")+)"|([^\s,"()]+))\s*'
    if not re.fullmatch(f"{name}(?:,{name})*", text):
        raise OperationError(f"{text!r} is not a valid list of names for synchronous_standby_names.")
    pairs = re.findall(f"{name}(?:,|$)", text)
    return tuple(quoted.replace('""', '"') or plain for quoted, plain in pairs)


def parse_server_state(name: str, address: str, row: Mapping[str, Any]) -> ServerState:
    """Build a ServerState from the object that replication_reader.QUERY returns. Raises OperationError."""
    try:
        converted = {
            "lsn": parse_lsn(row["lsn"]) or 0,
            "received_lsn": parse_lsn(row["received_lsn"]),
            "senders": tuple(_parse_wal_sender(sender) for sender in row["senders"]),
            "slots": tuple(_parse_slot(slot) for slot in row["slots"]),
            "archiver": ArchiverState(**row["archiver"]),
            "receiver": WalReceiver(**row["receiver"]) if row["receiver"] else None,
            "pending_restart": tuple(row["pending_restart"]),
            "rewind_lacks": tuple(row["rewind_lacks"]),
            "sessions": tuple(BackendSession(**{**one, "locks": tuple(one["locks"])}) for one in row["sessions"]),
        }
        return ServerState(name, address, **{**row, **converted})
    except (KeyError, TypeError) as error:
        raise OperationError(
            f"The state reported by server {name} at {address} has a missing or unexpected field: {error}."
        ) from error


def _parse_wal_sender(row: Mapping[str, Any]) -> WalSender:
    return WalSender(**{**row, "replay_lsn": parse_lsn(row["replay_lsn"])})


def _parse_slot(row: Mapping[str, Any]) -> ReplicationSlot:
    return ReplicationSlot(**{**row, **{name: parse_lsn(row.get(name)) for name in ("restart_lsn", "confirmed_lsn")}})


def parse_patroni_view(cluster: Any, config: Mapping[str, Any]) -> PatroniClusterView:
    """Build a PatroniClusterView from the JSON of GET /cluster and GET /config. Raises OperationError."""
    return PatroniClusterView(
        cluster=parse_cluster(cluster),
        synchronous_mode=normalize_synchronous_mode(config.get("synchronous_mode", False)),
        synchronous_node_count=int(config.get("synchronous_node_count", 1)),
        slots=tuple(config.get("slots") or ()),
    )


def normalize_synchronous_mode(value: object) -> str:
    """Turn Patroni's synchronous_mode (a boolean, or text such as on, off, quorum) into off, on or quorum."""
    text = str(value).strip().lower()
    if text == "quorum":
        return "quorum"
    return "on" if text in ("on", "true", "yes", "1") else "off"


def mark_stalled_replicas(first: Iterable[ServerState], second: Iterable[ServerState]) -> list[ServerState]:
    """Return the second sample, setting replay_stalled on replicas that had pending WAL in both samples and made no progress.

    The primary reports the last lag it measured, which freezes when replay stalls. The replica's replay age is used instead.
    """
    before = {server.name: server for server in first}
    return [replace(server, replay_stalled=_is_replay_stalled(before.get(server.name), server)) for server in second]


def _is_replay_stalled(first: ServerState | None, second: ServerState) -> bool:
    if first is None or not (first.is_replica and second.is_replica):
        return False
    return has_unreplayed_wal(first) and has_unreplayed_wal(second) and first.lsn == second.lsn


def has_unreplayed_wal(server: ServerState) -> bool:
    """Return whether a replica has received WAL that is ready for replay.

    An idle primary writes full pages only, so the last record may be incomplete. Replay then waits for more WAL.
    """
    return (
        server.is_replica
        and not server.replay_idle
        and server.received_lsn is not None
        and server.received_lsn > server.lsn
    )
