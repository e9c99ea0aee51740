# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Health rules that compare the declared Valkey nodes with their actual state. No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from ..formatting import format_count
from ..health import FAILOVER_HOSTS, Finding, sort_by_severity
from . import functions, slot_ranges
from .cluster_planner import DeclaredNode, NodeState, NodeStates, map_display_names
from .connection import Endpoint
from .placement import count_tolerable_failures, find_quorum_risk_domains
from .primary_count import MIN_PRIMARIES
from .replication import RUNBOOK, SentinelGroup
from .topology import DATABASES_SETTING, FULL_MEMORY_RATIO, ServerInfo, can_evict_keys, parse_keyspace

WRITE_SETTINGS = ("min-replicas-to-write", "stop-writes-on-bgsave-error", "save")
RECONCILE_REMEDY = "Run site.yml (or valkey_cluster) to reconcile the cluster."
BUS_REMEDY = (
    "Wait for the node timeout to elapse. If the problem persists, check cluster bus connectivity between the hosts."
)
LIBRARY_REMEDY = "Load the correct library on these nodes with FUNCTION LOAD REPLACE. See the valkey-functions runbook."


@dataclass(frozen=True)
class HealthLimits:
    """Rule thresholds. replicas is the minimum per primary, lag is in bytes, and max_link_idle is in seconds."""

    replicas: int = 1
    lag_warning: int = 1024 * 1024
    lag_critical: int = 64 * 1024 * 1024
    max_link_idle: int = 30


def check_cluster(
    declared: Sequence[DeclaredNode], states: NodeStates, errors: Mapping[Endpoint, str], limits: HealthLimits
) -> list[Finding]:
    """Return the findings, most severe first.

    states: the reachable servers. errors: the error for each unreachable server, by endpoint.
    """
    observed = (declared, states, errors, limits)
    return sort_by_severity([*_MembershipRules(*observed).check_all(), *_ShardRules(*observed).check_all()])


def check_sentinel_group(
    declared: Sequence[DeclaredNode],
    group: SentinelGroup,
    routes: Mapping[Endpoint, ServerInfo | str],
    limits: HealthLimits,
) -> list[Finding]:
    """Return the findings for replication mode. routes maps each load balancer to the server it reaches, or to an error."""
    observed = (declared, group.node_states, group.errors, limits)
    members, shard = _MembershipRules(*observed), _ShardRules(*observed)
    findings = [
        *members.check_reachability(),
        *members.check_replica_versions(),
        *shard.check_replica_counts(),
        *shard.check_replication_links(),
        *_check_sentinels(declared, group),
    ]
    if group.outage_reason:
        return [
            Finding("primary_missing", "critical", "Valkey", group.outage_reason, "one running primary", RUNBOOK),
            *findings,
        ]
    primary = group.require_primary()
    for node in (node for node in declared if node.endpoint in group.servers.keys() - {primary}):
        if (upstream := group.servers[node.endpoint].upstream) != str(primary):
            role = f"a replica of {upstream}" if upstream else "a second primary"
            findings.append(
                Finding("replica_misdirected", "critical", node.name, role, f"a replica of {primary}", RUNBOOK)
            )
    for balancer, server in routes.items():
        if isinstance(server, str) or server.run_id != group.servers[primary].run_id:
            actual = server if isinstance(server, str) else "traffic is routed to another server"
            findings.append(
                Finding("primary_route", "critical", str(balancer), actual, f"traffic is routed to {primary}", RUNBOOK)
            )
    return findings


def _check_sentinels(declared: Sequence[DeclaredNode], group: SentinelGroup) -> Iterator[Finding]:
    for node in declared:
        sentinel, problem = group.sentinels.get(node.endpoint), ""
        if sentinel is None:
            problem = group.sentinel_errors[node.endpoint]
        elif group.primary and sentinel.primary != group.primary:
            problem = f"Sentinel reports {sentinel.primary} as the primary, but the majority reports {group.primary}"
        elif sentinel.reachable_peers < len(group.sentinels) - 1:
            problem = f"Sentinel can reach only {sentinel.reachable_peers} of the {len(group.sentinels) - 1} other running Sentinels"
        elif not group.outage_reason and "s_down" in sentinel.flags:
            problem = f"Sentinel cannot reach the primary {sentinel.primary}"
        elif len(group.servers) > 1 and not sentinel.candidates:
            problem = "Sentinel has no promotable replica"
        if problem:
            yield Finding(
                "sentinel_unhealthy", "warning", node.host, problem, "every Sentinel can perform a failover", RUNBOOK
            )
        if sentinel and sentinel.peers >= len(declared):
            yield Finding(
                "node_undeclared", "warning", node.host, f"{sentinel.peers + 1} known Sentinels", str(len(declared)),
                "Stop the Sentinel that is not in the inventory, then restart the others one at a time.",
            )  # fmt: skip


def check_primary_writable(name: str, info: Mapping[str, str], settings: Mapping[str, str]) -> Iterator[Finding]:
    """Report why a primary rejects writes, given its INFO and WRITE_SETTINGS. Source: processCommand in Valkey's server.c."""
    used, limit = int(info["used_memory"]) - int(info["mem_not_counted_for_evict"]), int(info["maxmemory"])
    policy, expiring = info["maxmemory_policy"], any(space.expiring for space in parse_keyspace(info).values())

    def build_finding(reason: str, remedy: str) -> Finding:
        return Finding("writes_rejected", "critical", name, reason, "every primary accepts writes", remedy)

    if limit and used >= FULL_MEMORY_RATIO * limit and not can_evict_keys(policy, volatile=expiring):
        reason = f"OOM: {used >> 20} MiB used of {limit >> 20} MiB, policy {policy}"
        yield build_finding(reason, "Increase maxmemory, add a shard, or delete keys.")
    stops = settings["stop-writes-on-bgsave-error"] == "yes" and settings["save"]
    if info["aof_last_write_status"] != "ok" or (stops and info["rdb_last_bgsave_status"] != "ok"):
        reason = "MISCONF: the last write to disk failed"
        yield build_finding(reason, "Free up disk space or repair the data directory, then run BGSAVE.")
    required = int(settings["min-replicas-to-write"])
    if (good := int(info.get("min_slaves_good_slaves", required))) < required:
        reason = f"NOREPLICAS: {good} of {required} replicas"
        yield build_finding(reason, "Start the replicas, or lower valkey_min_replicas_to_write.")


class _ObservedCluster:
    """The declared nodes and their observed state."""

    def __init__(
        self, declared: Sequence[DeclaredNode], states: NodeStates, errors: Mapping[Endpoint, str], limits: HealthLimits
    ) -> None:
        self.declared = [node for node in declared if node.present]
        self.errors = errors
        self.limits = limits
        self.node_of = {states[n.endpoint].id: n for n in self.declared if n.endpoint in states}
        self.states = {identity: states[node.endpoint] for identity, node in self.node_of.items()}
        self.names = map_display_names(declared, states)

    @property
    def can_fail_over(self) -> bool:
        """Whether the declared nodes are on enough hosts for an election after the loss of any one."""
        return len({node.host for node in self.declared}) >= FAILOVER_HOSTS

    @property
    def primaries(self) -> dict[str, NodeState]:
        """Declared nodes that report being slot-owning primaries."""
        return {n: s for n, s in self.states.items() if s.view.myself.is_primary and s.view.myself.slots}

    @property
    def replicas(self) -> dict[str, NodeState]:
        """Declared replicas."""
        return {n: s for n, s in self.states.items() if s.view.myself.is_replica}


class _MembershipRules(_ObservedCluster):
    """Rules for cluster membership and consistency between nodes."""

    def check_all(self) -> Iterator[Finding]:
        """Yield the rule violations."""
        yield from self.check_reachability()
        if not self.states:
            return
        yield from self._check_membership()
        yield from self._check_topology_agreement()
        yield from self._check_failure_flags()
        yield from self._check_gossip_settings()
        yield from self._check_database_counts()
        yield from self.check_replica_versions()

    def check_reachability(self) -> Iterator[Finding]:
        """Report unresponsive servers."""
        for node in self.declared:
            if "BUSY " in self.errors.get(node.endpoint, ""):
                yield Finding(
                    "node_busy", "critical", node.name, "BUSY: a script or function is blocking the server", "every node is responsive",
                    "Run SCRIPT KILL or FUNCTION KILL on the node. If the script has written data, see docs/runbooks/valkey-writes.md.",
                )  # fmt: skip
            elif node.endpoint in self.errors:
                yield Finding(
                    "node_unreachable",
                    "critical",
                    node.name,
                    self.errors[node.endpoint],
                    "every declared node is reachable",
                    "Start the instance, or replace its host with replace_node.yml.",
                )

    def _check_membership(self) -> Iterator[Finding]:
        for node, state in self.states.items():
            if state.view.is_isolated and len(self.declared) > 1:
                yield Finding(
                    "node_not_joined", "critical", self.names[node], "the node has not joined the cluster",
                    "every declared node is a cluster member", RECONCILE_REMEDY,
                )  # fmt: skip
        known = {node.id for state in self.states.values() for node in state.view.members}
        for node in sorted(known.difference(self.node_of)):
            if not self._is_declared_but_unreachable(node):
                yield Finding(
                    "node_undeclared", "warning", self.names[node], f"undeclared cluster member {node}",
                    "every cluster node is in the inventory", "Add the node to the inventory, or remove it by setting `state: absent`.",
                )  # fmt: skip

    def _is_declared_but_unreachable(self, node: str) -> bool:
        """Return whether a member's address matches a declared but unreachable node."""
        entries = (state.view.nodes_by_id.get(node) for state in self.states.values())
        return any(entry and Endpoint(entry.address, entry.port) in self.errors for entry in entries)

    def _check_topology_agreement(self) -> Iterator[Finding]:
        members = {node: state for node, state in self.states.items() if not state.view.is_isolated}
        signatures = Counter(state.view.topology_digest for state in members.values())
        if len(signatures) > 1:
            common = signatures.most_common(1)[0][0]
            others = [self.names[node] for node, state in members.items() if state.view.topology_digest != common]
            yield Finding(
                "topology_disagreement",
                "critical",
                ", ".join(others),
                "slot owners, roles or configuration epochs differ from those reported by the other nodes",
                "all nodes report the same topology and epochs",
                BUS_REMEDY,
            )
        epochs = Counter(state.view.myself.epoch for state in self.primaries.values())
        duplicates = sorted(epoch for epoch, number in epochs.items() if number > 1)
        for epoch in duplicates:
            sharing = [self.names[n] for n, s in self.primaries.items() if s.view.myself.epoch == epoch]
            yield Finding(
                "epoch_collision", "warning", ", ".join(sharing), f"configuration epoch {epoch}",
                "each primary has a unique configuration epoch", "Run CLUSTER BUMPEPOCH on one of these primaries.",
            )  # fmt: skip

    def _check_failure_flags(self) -> Iterator[Finding]:
        failed: dict[str, set[str]] = {}
        suspected: dict[str, set[str]] = {}
        for observer, state in self.states.items():
            for node in state.view.members:
                if node.is_failed:
                    failed.setdefault(node.id, set()).add(observer)
                elif node.is_pfail:
                    suspected.setdefault(node.id, set()).add(observer)
        for rule, severity, flagged in (("node_failed", "critical", failed), ("node_suspected", "warning", suspected)):
            for where, observers in sorted(flagged.items()):
                if rule == "node_suspected" and where in failed:
                    continue
                yield Finding(
                    rule, severity, self.names[where], f"reported down by {len(observers)} of {len(self.states)} nodes",
                    "no node is reported as down", "Start the instance, or check that the other hosts can reach its cluster bus port.",
                )  # fmt: skip

    def _check_gossip_settings(self) -> Iterator[Finding]:
        for node, state in self.states.items():
            if state.original_sync_delay is not None:
                yield Finding(
                    "gossip_interval", "warning", self.names[node],
                    "a temporary ping interval left over from an interrupted cluster setup", "the default ping interval", RECONCILE_REMEDY,
                )  # fmt: skip

    def _check_database_counts(self) -> Iterator[Finding]:
        counts = Counter(state.databases for state in self.states.values())
        most = max(counts, default=1)
        for node, state in self.states.items():
            if state.databases < most:
                yield Finding(
                    "databases_differ", "warning", self.names[node],
                    f"{DATABASES_SETTING} is {state.databases}, but {most} on other nodes",
                    "the same number of databases on all servers", f"Set {DATABASES_SETTING} in valkey_settings, then run site.yml.",
                )  # fmt: skip

    def check_replica_versions(self) -> Iterator[Finding]:
        """Report outdated replicas, which reject newer commands while their link stays up (findings/valkey_older_replica_differs.sh)."""
        for node, state in self.replicas.items():
            primary = self.states.get(state.view.myself.primary_id or "", state).server
            if state.server.version[:2] < primary.version[:2]:
                yield Finding(
                    "replica_older", "warning", self.names[node],
                    f"runs Valkey {state.server.version_text}, but its primary runs {primary.version_text}",
                    "no replica runs an older version than its primary",
                    "Complete the update with update.yml --tags valkey or upgrade_release.yml.",
                )  # fmt: skip


class _ShardRules(_ObservedCluster):
    """Rules for slot coverage, replication and placement."""

    def check_all(self) -> Iterator[Finding]:
        """Yield the rule violations, or nothing if no server is reachable."""
        if not self.states:
            return
        yield from self._check_slot_coverage()
        yield from self._check_open_slots()
        yield from self.check_replica_counts()
        yield from self.check_replication_links()
        yield from self._check_replica_placement()
        yield from self._check_primary_placement() if self.can_fail_over else ()
        yield from self._check_function_libraries()

    def _check_slot_coverage(self) -> Iterator[Finding]:
        claims = Counter(slot_ranges.iter_slots(r for one in self.primaries.values() for r in one.view.myself.slots))
        missing = slot_ranges.collapse_slots(set(range(slot_ranges.SLOT_COUNT)).difference(claims))
        duplicates = slot_ranges.collapse_slots(slot for slot, number in claims.items() if number > 1)
        if missing:
            yield Finding(
                "slots_uncovered",
                "critical",
                slot_ranges.format_ranges(missing),
                f"{slot_ranges.count_slots(missing)} slots without a reachable owner",
                "all 16384 slots have exactly one owner",
                f"Recover the shard's primary or a replica. If the slots were never assigned, {RECONCILE_REMEDY.lower()}",
            )
        if duplicates:
            yield Finding(
                "slots_two_owners", "critical", slot_ranges.format_ranges(duplicates),
                f"{slot_ranges.count_slots(duplicates)} slots with two owners", "all 16384 slots have exactly one owner", BUS_REMEDY,
            )  # fmt: skip
        if self.can_fail_over and len(self.primaries) < MIN_PRIMARIES:
            yield Finding(
                "primaries_too_few", "critical", "cluster", f"{len(self.primaries)} reachable primaries with slots",
                "at least 3, the minimum for automatic failover", "Recover the missing primaries or add nodes.",
            )  # fmt: skip

    def _check_open_slots(self) -> Iterator[Finding]:
        for node, state in self.states.items():
            marked = slot_ranges.collapse_slots(mark.slot for mark in state.view.myself.marks)
            if marked:
                kinds = sorted({mark.direction for mark in state.view.myself.marks})
                yield Finding(
                    "slots_open", "warning", self.names[node], f"{' and '.join(kinds)} {slot_ranges.format_ranges(marked)}",
                    "no open slots", f"If no slot migration is in progress, {RECONCILE_REMEDY.lower()}",
                )  # fmt: skip

    def check_replica_counts(self) -> Iterator[Finding]:
        """Report the primaries with too few replicas."""
        counts = Counter(state.view.myself.primary_id for state in self.replicas.values())
        for node in self.primaries:
            if (number := counts[node]) < self.limits.replicas:
                yield Finding(
                    "replicas_missing",
                    "critical" if number == 0 else "warning",
                    self.names[node],
                    format_count(number, "replica"),
                    f"at least {self.limits.replicas}",
                    f"Recover the missing nodes. If all nodes are running, {RECONCILE_REMEDY.lower()}",
                )

    def check_replication_links(self) -> Iterator[Finding]:
        """Report the replicas that are disconnected or behind."""
        for node, state in self.replicas.items():
            server, primary = state.server, self.states.get(state.view.myself.primary_id or "")
            if not server.link_up:
                what = "full sync in progress" if server.syncing else "replication link down"
                yield Finding(
                    "replica_link_down", "warning" if server.syncing else "critical", self.names[node], what,
                    "every replication link is up", "Check the replica's log for network, authentication or certificate errors.",
                )  # fmt: skip
                continue
            if server.link_idle_seconds > self.limits.max_link_idle:
                yield Finding(
                    "replica_link_idle", "warning", self.names[node], f"{server.link_idle_seconds} s without data",
                    f"at most {self.limits.max_link_idle} s", "Check the network between the replica and its primary.",
                )  # fmt: skip
            yield from self._check_lag(node, 0 if primary is None else primary.server.offset - server.offset)

    def _check_lag(self, node: str, lag: int) -> Iterator[Finding]:
        if lag <= self.limits.lag_warning:
            return
        critical = lag > self.limits.lag_critical
        yield Finding(
            "replica_lag",
            "critical" if critical else "warning",
            self.names[node],
            f"{lag} bytes behind its primary",
            f"at most {self.limits.lag_critical if critical else self.limits.lag_warning} bytes",
            "Check the replica's load and network. If a write burst caused the lag, wait for the replica to catch up.",
        )

    def _check_replica_placement(self) -> Iterator[Finding]:
        zones = {node.zone for node in self.declared if node.zone}
        for node, state in self.replicas.items():
            replica, primary = self.node_of[node], self.node_of.get(state.view.myself.primary_id or "")
            if primary is None:
                continue
            if replica.host == primary.host:
                yield Finding(
                    "replica_on_primary_host", "critical", replica.name, f"on the same host as its primary {primary.name}",
                    "no replica shares a host with its primary", RECONCILE_REMEDY,
                )  # fmt: skip
            elif replica.zone and replica.zone == primary.zone and len(zones) > 1:
                yield Finding(
                    "replica_in_primary_zone", "warning", replica.name, f"in the same zone ({replica.zone}) as its primary {primary.name}",
                    "no replica shares a zone with its primary", RECONCILE_REMEDY,
                )  # fmt: skip

    def _check_primary_placement(self) -> Iterator[Finding]:
        number = len(self.primaries)
        primary_nodes = [self.node_of[node] for node in self.primaries]
        for kind, severity, places, all_places in (
            ("host", "critical", [n.host for n in primary_nodes], [n.host for n in self.declared]),
            ("zone", "warning", [n.zone for n in primary_nodes], [n.zone for n in self.declared if n.zone]),
        ):
            capacity = sum(min(count_tolerable_failures(number), nodes) for nodes in Counter(all_places).values())
            for where, count in find_quorum_risk_domains(places, number).items():
                avoidable = capacity >= number
                if kind == "zone" and not avoidable:
                    continue
                yield Finding(
                    f"{kind}_holds_majority",
                    severity if avoidable else "warning",
                    f"{kind} {where}",
                    f"has {count} of {number} primaries, so the cluster would lose quorum if this {kind} failed",
                    f"at most {count_tolerable_failures(number)}",
                    RECONCILE_REMEDY if avoidable else "Add a host, or use an odd number of primaries.",
                )

    def _check_function_libraries(self) -> Iterator[Finding]:
        """Report inconsistent libraries. If a function is missing on a primary, calls fail only for keys in that primary's slots."""
        libraries = {node: state.libraries for node, state in self.primaries.items()}
        for name in sorted({name for item in libraries.values() for name in item}):
            missing_on = [self.names[node] for node, item in libraries.items() if name not in item]
            digests = {node: functions.hash_library(item[name]) for node, item in libraries.items() if name in item}
            if missing_on:
                yield Finding(
                    "functions_missing", "critical", ", ".join(missing_on), f"library {name} is missing",
                    "all primaries have the same function libraries", LIBRARY_REMEDY,
                )  # fmt: skip
            if len(set(digests.values())) > 1:
                common = Counter(digests.values()).most_common(1)[0][0]
                others = [self.names[node] for node, item in digests.items() if item != common]
                yield Finding(
                    "functions_differ", "warning", ", ".join(others), f"library {name} differs from the version on other primaries",
                    "all primaries have the same function libraries", LIBRARY_REMEDY,
                )  # fmt: skip
