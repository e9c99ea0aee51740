# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Replication health checks for a PostgreSQL cluster. No I/O.

Sources: PostgreSQL manual, "Preventing Transaction ID Wraparound Failures", and the sources listed in replication_state.py.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..health import Finding, sort_by_severity
from ..patroni import preconditions
from ..patroni.slots import to_slot_name
from .replication_state import (
    TRANSIENT_SLOTS,
    PatroniClusterView,
    ServerState,
    SyncStandbyNames,
    WalSender,
    parse_standby_names,
)

MEBIBYTE = 1024 * 1024
RUNNING_STATES = ("running", "streaming")
TRANSITIONAL_STATES = ("creating replica", "starting", "restarting", "in archive recovery", "initializing new cluster")
WILDCARD_STANDBY_NAMES = {"*", "__patroni_strict_sync_replica_placeholder__"}
SYNCHRONOUS_ROLES = {"on": "sync_standby", "quorum": "quorum_standby"}


@dataclass(frozen=True)
class ReplicationThresholds:
    """Thresholds as inclusive (warning, critical) pairs."""

    lag_bytes: tuple[int, int] = (16 * MEBIBYTE, 256 * MEBIBYTE)
    lag_seconds: tuple[float, float] = (10, 60)
    retained_wal_bytes: tuple[int, int] = (1024 * MEBIBYTE, 8192 * MEBIBYTE)
    archive_backlog: tuple[int, int] = (16, 128)
    xid_age: tuple[int, int] = (500_000_000, 1_500_000_000)
    prepared_seconds: tuple[float, float] = (300, 3600)


@dataclass(frozen=True)
class ExpectedReplication:
    """Expectations from the inventory. Empty members or a synchronous_mode of None disables the corresponding check.

    rewinds: whether the login user is the pg_rewind user, in which case its privileges are checked.
    logical_slots: the slots that must survive a failover; None if they are not declared.
    """

    members: tuple[str, ...] = ()
    synchronous_mode: str | None = None
    rewinds: bool = False
    logical_slots: Collection[str] | None = None


REMEDIES = {
    "server_reachable": "Check the PostgreSQL and Patroni logs. Start the server if it is down; "
    "otherwise, verify the address, password and certificate.",
    "patroni_reachable": "Start Patroni on that host (see systemctl status patroni), or check the URL and the certificates.",
    "one_primary": "Check patronictl list and the Patroni logs. Either no member holds the leader lock or etcd is unreachable.",
    "split_brain": "Stop client traffic, shut down the server that is not the Patroni leader, and rebuild it with patronictl reinit.",
    "one_leader": "Check the Patroni log and etcd health (etcdctl endpoint health --cluster).",
    "member_registered": "Start Patroni on the host (see systemctl status patroni), or remove the host from the inventory.",
    "member_undeclared": "Add the member to the inventory, or stop Patroni on that host.",
    "member_state": "Check the PostgreSQL and Patroni logs on that host. Run patronictl reinit to rebuild a broken replica.",
    "pending_restart": "Run patronictl restart --pending on the replicas, then switch over and restart the former primary.",
    **preconditions.REMEDIES,
    "replica_streaming": "Check the PostgreSQL log on the replica. If the replica has diverged, run patronictl reinit.",
    "same_timeline": "If the replica does not switch timelines within a minute, pg_rewind has failed. In that case, run patronictl reinit.",
    "rewind_privileges": "Run site.yml --tags patroni to grant the privileges. Without them, pg_rewind cannot repair a diverged member.",
    "lag_bytes": "Check disk and network performance, and look for long-running queries that delay replay on the replica.",
    "lag_seconds": "Check for long-running queries that delay replay on the replica. Also check disk and network performance.",
    "synchronous_mode": "Run site.yml to restore the declared dynamic configuration, or update the inventory.",
    "synchronous_standbys": "Recover the replicas and check the Patroni log. Do not set synchronous_standby_names manually.",
    "synchronous_commit": "Remove the synchronous_commit override. It allows commits to be acknowledged before they reach a standby.",
    "commits_blocked": "Bring a listed standby back online, or wait for Patroni to remove the failed standbys from the list.",
    "slot_usable": "A running member's slot is recreated within a minute (see journalctl -u patroni-follow). "
    "If the member cannot catch up, run patronictl reinit. For any other slot, recreate it and resync its consumer.",
    "slot_active": "Reconnect the consumer, or run SELECT pg_drop_replication_slot('NAME') on that member. An inactive slot retains WAL.",
    "slot_retained_wal": "Make sure the consumer catches up, or drop the slot. Use max_slot_wal_keep_size to limit retained WAL.",
    "slot_lag": "Check that the consumer is keeping up and acknowledging the changes it receives.",
    "slot_missing": "Run site.yml and check this member's Patroni log. A failover to this member would lose the slot's position.",
    "slot_undeclared": "Add the slot to patroni_logical_slots so that it survives a failover, or list it with `state: absent` to drop it.",
    "archiving_off": "Configure backups. Point-in-time recovery requires WAL archiving.",
    "archiving": "Run archive_command manually and check the PostgreSQL log. Unarchived WAL accumulates until the disk is full.",
    "archive_override": "Run ALTER SYSTEM RESET on that member and reload. "
    "Otherwise, it will not archive WAL to the repository after promotion.",
    "archive_backlog": "Check whether archive_command is slow or failing.",
    "xid_age": "Run VACUUM FREEZE in that database. Check for long-running or prepared transactions and slots holding back xmin.",
    "multixact_age": "Run VACUUM FREEZE in that database. Check for long-running transactions holding row locks.",
    "prepared_transactions": "Find the transaction in pg_prepared_xacts and run COMMIT PREPARED or ROLLBACK PREPARED.",
    "replay_paused": "Run SELECT pg_wal_replay_resume() on the replica.",
    "data_checksums": "If this member is the primary, fail over first. Then replace the faulty disk and rebuild the member.",
}


def check_replication(
    servers: Sequence[ServerState],
    patroni: PatroniClusterView | None,
    declared: ExpectedReplication,
    limits: ReplicationThresholds | None = None,
) -> list[Finding]:
    """Return a finding for each failed check, most severe first.

    patroni is None if Patroni is unreachable or does not manage the cluster. Raises OperationError for malformed settings.
    """
    limits = limits or ReplicationThresholds()
    findings = [*_check_reachability(servers), *_check_single_primary(servers, patroni)]
    if patroni is not None:
        findings += _check_patroni_members(patroni, declared, servers)
    primary = find_primary(servers, patroni)
    if primary is not None:
        findings += _check_standby_leader(primary, patroni)
        findings += _check_replicas(primary, servers, patroni, limits)
        findings += _check_synchronous_replication(primary, patroni, declared)
        findings += _check_rewind_privileges(primary, declared)
        findings += _check_logical_slots(primary, servers, patroni, declared.logical_slots)
        findings += _check_archiver(primary, limits)
        findings += _check_transaction_ages(primary, limits)
    for server in servers:
        findings += _check_slots(server, _list_failover_slots(server, primary, patroni, declared), limits)
        findings += _check_server_health(server)
    return sort_by_severity(findings)


def build_patroni_unreachable_findings(errors: Mapping[str, str], *, answered: bool) -> list[Finding]:
    """Return a finding for each failed Patroni URL. These are only warnings if another URL responded."""
    severity = "warning" if answered else "critical"
    return [_build_finding("patroni_reachable", severity, url, error, "a response") for url, error in errors.items()]


def summarize_servers(servers: Sequence[ServerState], patroni: PatroniClusterView | None) -> list[dict[str, Any]]:
    """Return a summary of each server as plain data."""
    primary = find_primary(servers, patroni)
    return [_summarize_server(server, primary, find_wal_sender(server.name, servers)) for server in servers]


def _summarize_server(server: ServerState, primary: ServerState | None, sender: WalSender | None) -> dict[str, Any]:
    follows = primary is not None and server.is_replica
    behind, seconds = compute_lag(primary, server, sender) if primary is not None and follows else (None, None)
    received = server.receiver.timeline if server.receiver else None
    return {
        "name": server.name,
        "address": server.address,
        "role": "primary" if server.is_primary else "replica" if server.is_replica else "unknown",
        "timeline": received if received is not None else server.timeline,
        "lag_bytes": behind,
        "lag_seconds": seconds,
        "sync_state": sender.sync_state if sender and follows else None,
    }


def find_primary(servers: Sequence[ServerState], patroni: PatroniClusterView | None) -> ServerState | None:
    """Return the writable server, falling back to the Patroni leader if there is not exactly one."""
    primaries = [server for server in servers if server.is_primary]
    if len(primaries) == 1:
        return primaries[0]
    leaders = {member.name for member in patroni.cluster.members if member.is_leader} if patroni else set()
    return next((server for server in servers if server.error is None and server.name in leaders), None)


def list_replica_names(
    primary: ServerState, servers: Sequence[ServerState], patroni: PatroniClusterView | None
) -> list[str]:
    """Return the names of all expected replicas: the given servers in order, then any other Patroni members."""
    names = [server.name for server in servers]
    names += [member.name for member in patroni.cluster.members] if patroni else []
    return [name for name in dict.fromkeys(names) if name != primary.name]


def find_wal_sender(name: str, servers: Sequence[ServerState]) -> WalSender | None:
    """Return a member's WAL sender, preferring a streaming one. All servers are searched to support cascading replication."""
    senders = [sender for server in servers for sender in server.senders if sender.application_name == name]
    return next((sender for sender in senders if sender.state == "streaming"), senders[0] if senders else None)


def compute_lag(
    primary: ServerState, server: ServerState | None, sender: WalSender | None
) -> tuple[int | None, float | None]:
    """Return a replica's replay lag as (bytes, seconds). Unknown values are None."""
    replayed = server.lsn if server and server.is_replica else sender.replay_lsn if sender else None
    behind = None if replayed is None else max(0, primary.lsn - replayed)
    if behind == 0:
        return 0, 0.0
    # The lag reported by the primary keeps growing while the last record is only partly written (seen with PostgreSQL 15.18).
    if server and server.replay_idle and not server.replay_paused and (server.received_lsn or 0) >= primary.lsn:
        return behind, 0.0
    seconds = sender.replay_lag_seconds if sender else None
    if server and (server.replay_stalled or server.replay_paused) and server.replay_age_seconds is not None:
        seconds = max(seconds or 0.0, server.replay_age_seconds)
    return behind, seconds


def _build_finding(rule: str, severity: str, where: str, found: str, allowed: str) -> Finding:
    return Finding(rule, severity, where, found, allowed, REMEDIES[rule])


def _check_reachability(servers: Sequence[ServerState]) -> Iterator[Finding]:
    for server in servers:
        if server.error is not None:
            yield _build_finding(
                "server_reachable", "critical", server.name, server.error, f"a connection to {server.address}"
            )


def _check_single_primary(servers: Sequence[ServerState], patroni: PatroniClusterView | None) -> Iterator[Finding]:
    primaries = [server.name for server in servers if server.is_primary]
    wanted = 0 if patroni is not None and patroni.cluster.is_standby else 1
    if len(primaries) != wanted:
        rule = "split_brain" if len(primaries) > wanted else "one_primary"
        yield _build_finding(
            rule, "critical", "cluster", ", ".join(primaries) or "none", f"{wanted} writable server(s)"
        )
    if patroni is None:
        return
    leaders = [member.name for member in patroni.cluster.members if member.is_leader]
    if len(leaders) != 1:
        yield _build_finding("one_leader", "critical", "Patroni", ", ".join(leaders) or "none", "1 leader")
    elif len(primaries) == 1 and primaries != leaders:
        found = f"{primaries[0]} accepts writes, but the Patroni leader is {leaders[0]}"
        yield _build_finding("split_brain", "critical", primaries[0], found, "only the Patroni leader accepts writes")


def _check_patroni_members(
    patroni: PatroniClusterView, declared: ExpectedReplication, servers: Sequence[ServerState]
) -> Iterator[Finding]:
    known = {member.name for member in patroni.cluster.members}
    for name in declared.members:
        if name not in known:
            yield _build_finding(
                "member_registered",
                "critical",
                name,
                "not in the Patroni cluster",
                "all inventory members are in the cluster",
            )
    reported = {server.name for server in servers if _list_pending_restart_settings(server)}
    for member in patroni.cluster.members:
        if declared.members and member.name not in declared.members:
            found = "in the Patroni cluster but not in the inventory"
            yield _build_finding("member_undeclared", "warning", member.name, found, ", ".join(declared.members))
        if member.state not in RUNNING_STATES:
            severity = "warning" if member.state in TRANSITIONAL_STATES else "critical"
            yield _build_finding("member_state", severity, member.name, member.state, " or ".join(RUNNING_STATES))
        if member.pending_restart and member.name not in reported:
            yield _build_finding(
                "pending_restart", "warning", member.name, "a changed setting requires a restart", "no pending restart"
            )
    yield from preconditions.check_paused_or_scheduled(patroni.cluster)


def _check_standby_leader(leader: ServerState, patroni: PatroniClusterView | None) -> Iterator[Finding]:
    # Patroni reports such a leader as running.
    if patroni is not None and patroni.cluster.is_standby and leader.is_replica and leader.receiver is None:
        found = "not streaming from the other site"
        remedy = "Check its PostgreSQL log and patroni_standby_cluster. Each standby cluster needs its own primary_slot_name."
        yield Finding("replica_streaming", "critical", leader.name, found, "state streaming", remedy)


def _check_replicas(
    primary: ServerState,
    servers: Sequence[ServerState],
    patroni: PatroniClusterView | None,
    limits: ReplicationThresholds,
) -> Iterator[Finding]:
    timelines = {member.name: member.timeline for member in patroni.cluster.members} if patroni else {}
    reporting = {member.name for member in patroni.cluster.members if member.is_reporting_replica} if patroni else set()
    for name in list_replica_names(primary, servers, patroni):
        server = next((server for server in servers if server.name == name), None)
        if server is not None and server.is_primary:
            continue
        sender = find_wal_sender(name, servers)
        if sender is None:
            yield _build_finding(
                "replica_streaming", "critical", name, "not streaming from any server", "state streaming"
            )
        elif sender.state != "streaming":
            yield _build_finding("replica_streaming", "warning", name, f"state {sender.state}", "state streaming")
        received = server.receiver.timeline if server and server.receiver else None
        found = timelines.get(name) if received is None else received
        if found is not None and primary.timeline is not None and found != primary.timeline:
            allowed = f"timeline {primary.timeline}, matching {primary.name}"
            yield _build_finding("same_timeline", "critical", name, f"timeline {found}", allowed)
        behind, seconds = compute_lag(primary, server, sender)
        if name in reporting and server and server.received_lsn is not None and not server.replay_paused:
            # Queries may delay replay on a reporting replica, so only check its receive lag.
            behind, seconds = max(0, primary.lsn - server.received_lsn), None
        yield from _check_threshold("lag_bytes", name, behind, limits.lag_bytes, "bytes behind the primary")
        yield from _check_threshold("lag_seconds", name, seconds, limits.lag_seconds, "seconds behind the primary")


def _check_threshold(
    rule: str, where: str, value: float | None, limit: tuple[float, float], unit: str
) -> Iterator[Finding]:
    warning, critical = limit
    if value is None or value < warning:
        return
    severity = "critical" if value >= critical else "warning"
    allowed = f"under {_format_number(warning)} (critical at {_format_number(critical)})"
    yield _build_finding(rule, severity, where, f"{_format_number(value)} {unit}", allowed)


def _format_number(value: float) -> str:
    return f"{value:,.0f}" if float(value).is_integer() or value >= 100 else f"{value:.1f}"


def _check_synchronous_replication(
    primary: ServerState, patroni: PatroniClusterView | None, declared: ExpectedReplication
) -> Iterator[Finding]:
    names = parse_standby_names(primary.synchronous_standby_names)
    if patroni is not None:
        wanted, mode = declared.synchronous_mode, patroni.synchronous_mode
        if wanted not in (None, mode):
            yield _build_finding(
                "synchronous_mode", "critical" if mode == "off" else "warning", "Patroni", mode, str(wanted)
            )
        if not patroni.cluster.is_standby:
            yield from _check_sync_standby_names(primary, names, patroni)
    if names.count:
        yield from _check_commit_quorum(primary, names)
        if primary.synchronous_commit in ("off", "local"):
            allowed = "on, remote_write or remote_apply"
            yield _build_finding("synchronous_commit", "warning", primary.name, primary.synchronous_commit, allowed)


def _check_sync_standby_names(
    primary: ServerState, names: SyncStandbyNames, patroni: PatroniClusterView
) -> Iterator[Finding]:
    """Check synchronous_standby_names on the primary against Patroni's synchronous mode."""
    mode = patroni.synchronous_mode
    replicas = patroni.cluster.replicas
    found = f"synchronous_standby_names = '{primary.synchronous_standby_names}'"
    if mode == "off":
        if names.count:
            yield _build_finding(
                "synchronous_standbys", "warning", primary.name, found, "empty, because synchronous_mode is off"
            )
        return
    if not names.count:
        if replicas:
            allowed = f"at least one synchronous standby, because synchronous_mode is {mode}"
            yield _build_finding("synchronous_standbys", "critical", primary.name, found, allowed)
        return
    method = {"on": "first", "quorum": "any"}[mode]
    if names.method != method:
        allowed = f"{method.upper()} n (...), as synchronous_mode is {mode}"
        yield _build_finding("synchronous_standbys", "critical", primary.name, found, allowed)
    wanted = min(patroni.synchronous_node_count, len(replicas))
    if names.count < wanted:
        allowed = f"{wanted} synchronous standby(s), based on synchronous_node_count"
        yield _build_finding("synchronous_standbys", "warning", primary.name, found, allowed)
    voters = {member.name for member in patroni.cluster.members if member.role == SYNCHRONOUS_ROLES[mode]}
    if set(names.names) != voters and not set(names.names) & WILDCARD_STANDBY_NAMES:
        allowed = f"{SYNCHRONOUS_ROLES[mode]} in Patroni: {', '.join(sorted(voters)) or 'none'}"
        yield _build_finding("synchronous_standbys", "warning", primary.name, found, allowed)


def _check_commit_quorum(primary: ServerState, names: SyncStandbyNames) -> Iterator[Finding]:
    listed = {name.lower() for name in names.names}
    streaming = {
        sender.application_name
        for sender in primary.senders
        if sender.state == "streaming" and ("*" in listed or sender.application_name.lower() in listed)
    }
    if len(streaming) < names.count:
        found = f"{len(streaming)} of '{primary.synchronous_standby_names}' streaming: {', '.join(sorted(streaming)) or 'none'}"
        yield _build_finding(
            "commits_blocked", "critical", primary.name, found, f"at least {names.count}, so that commits do not hang"
        )


def _check_rewind_privileges(primary: ServerState, declared: ExpectedReplication) -> Iterator[Finding]:
    if declared.rewinds and primary.rewind_lacks:
        found = f"no EXECUTE privilege on {', '.join(primary.rewind_lacks)}"
        yield _build_finding(
            "rewind_privileges",
            "warning",
            f"{primary.name}, pg_rewind user",
            found,
            "all privileges required by pg_rewind",
        )


def _list_failover_slots(
    server: ServerState, primary: ServerState | None, patroni: PatroniClusterView | None, declared: ExpectedReplication
) -> set[str]:
    """Return the slots that Patroni keeps on a replica for a failover. They are inactive until then."""
    if server is primary:
        return set()
    members = [*declared.members, *(member.name for member in (patroni.cluster.members if patroni else ()))]
    return {*map(to_slot_name, members), *(patroni.slots if patroni else ()), *(declared.logical_slots or ())}


def _check_slots(server: ServerState, copies: Collection[str], limits: ReplicationThresholds) -> Iterator[Finding]:
    for slot in server.slots:
        where, is_copy = f"{server.name}, slot {slot.name}", slot.name in copies
        # slot_missing reports an invalidated copy of a logical slot.
        if slot.wal_status in ("lost", "unreserved") and not (is_copy and slot.kind == "logical"):
            yield _build_finding("slot_usable", "critical", where, f"WAL {slot.wal_status}", "WAL reserved or extended")
        if not slot.active and not is_copy:
            yield _build_finding("slot_active", "warning", where, f"inactive {slot.kind} slot", "active")
        retained = None if slot.restart_lsn is None else max(0, server.lsn - slot.restart_lsn)
        yield from _check_threshold(
            "slot_retained_wal", where, retained, limits.retained_wal_bytes, "bytes of WAL retained"
        )
        # Consumers confirm only every few seconds, so use the higher replica lag threshold.
        if (
            not is_copy
            and slot.confirmed_lsn is not None
            and (lag := server.lsn - slot.confirmed_lsn) >= limits.lag_bytes[1]
        ):
            yield _build_finding(
                "slot_lag", "warning", where, f"{lag:,} bytes unconfirmed", f"under {limits.lag_bytes[1]:,}"
            )


def _check_logical_slots(
    primary: ServerState,
    servers: Sequence[ServerState],
    patroni: PatroniClusterView | None,
    names: Collection[str] | None,
) -> Iterator[Finding]:
    if names is None or not primary.is_primary:
        return
    for slot in primary.slots:
        if slot.kind == "logical" and slot.name not in names and not slot.name.startswith(TRANSIENT_SLOTS):
            yield _build_finding(
                "slot_undeclared",
                "warning",
                f"{primary.name}, slot {slot.name}",
                "not in the inventory",
                "declared slots",
            )
    excluded = {member.name for member in patroni.cluster.members if not member.is_promotable} if patroni else set()
    for server in (one for one in servers if one.error is None and one.name not in excluded):
        # slot_usable reports an invalidated slot on the primary.
        present = {slot.name for slot in server.slots if server is primary or slot.wal_status != "lost"}
        for name in sorted(set(names) - present):
            yield _build_finding(
                "slot_missing", "warning", f"{server.name}, slot {name}", "missing or invalidated", "a valid slot"
            )


def _check_archiver(primary: ServerState, limits: ReplicationThresholds) -> Iterator[Finding]:
    archiver = primary.archiver
    if not archiver.enabled:
        yield _build_finding("archiving_off", "info", primary.name, "archive_mode off", "on")
        return
    if archiver.last_failed is not None and archiver.last_failed > (archiver.last_archived or 0):
        found = f"failed on {archiver.last_failed_wal}, {archiver.failed} failures in total"
        yield _build_finding("archiving", "critical", primary.name, found, "the last attempt succeeded")
    backlog = limits.archive_backlog
    yield from _check_threshold(
        "archive_backlog", primary.name, archiver.backlog, backlog, "WAL files waiting to be archived"
    )


def _check_transaction_ages(primary: ServerState, limits: ReplicationThresholds) -> Iterator[Finding]:
    for rule, ages in (("xid_age", primary.xid_ages), ("multixact_age", primary.multixact_ages)):
        for database, age in ages.items():
            where = f"{primary.name}, database {database}"
            yield from _check_threshold(rule, where, age, limits.xid_age, "transactions since the last freeze")
    oldest = primary.prepared_seconds
    yield from _check_threshold(
        "prepared_transactions",
        primary.name,
        oldest,
        limits.prepared_seconds,
        "seconds since the oldest transaction was prepared",
    )


def _list_pending_restart_settings(server: ServerState) -> list[str]:
    # A promoted server keeps its recovery target settings until it restarts, but they have no effect on a primary.
    return [name for name in server.pending_restart if not (server.is_primary and name.startswith("recovery_target"))]


def _check_server_health(server: ServerState) -> Iterator[Finding]:
    if server.archiver.overridden:
        found = f"{server.archiver.overridden} overridden with ALTER SYSTEM"
        yield _build_finding(
            "archive_override", "critical", server.name, found, "the value from the Patroni configuration"
        )
    if server.replay_paused:
        yield _build_finding("replay_paused", "warning", server.name, "replay is paused", "replay is running")
    waiting = _list_pending_restart_settings(server)
    if waiting:
        yield _build_finding("pending_restart", "warning", server.name, ", ".join(waiting), "no pending restart")
    for database, failures in server.checksum_failures.items():
        where = f"{server.name}, database {database}"
        yield _build_finding("data_checksums", "critical", where, f"{failures} pages failed checksum verification", "0")
