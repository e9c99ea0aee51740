# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Select primaries and assign replicas based on hosts and zones. No I/O.

A replica never shares a host with its primary. The soft constraints, in priority order, are: a majority of primaries survives the
loss of any host, and of any zone; replicas are outside their primary's zone; primaries are spread evenly across hosts; and a shard's
replicas are on different hosts. Existing assignments that satisfy the constraints are preserved.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter

from ..errors import OperationError
from ..formatting import format_count
from .primary_count import choose_primary_count, count_required_primaries

PRIMARY = "primary"
REPLICA = "replica"

SeparationRule = Callable[[str, str], bool]


@dataclass(frozen=True)
class PlacementCandidate:
    """A node to be placed.

    zone: if empty, zone constraints do not apply. hint: the declared role (`primary`, `replica` or empty).
    shard: ID of the shard's current slot-owning primary, which may be this node. Empty if the node is not in a shard.
    """

    id: str
    host: str
    zone: str = ""
    hint: str = ""
    shard: str = ""

    @property
    def is_primary(self) -> bool:
        """True for a primary that currently owns slots."""
        return self.shard == self.id


DomainGetter = Callable[[PlacementCandidate], str]


@dataclass(frozen=True)
class Placement:
    """The desired roles.

    primaries: IDs of the primaries. primary_by_replica: primary ID by replica ID. promotions: ID of the replica to promote, by the ID of
    its current primary (the slots stay in the shard).
    """

    primaries: tuple[str, ...]
    primary_by_replica: Mapping[str, str]
    promotions: Mapping[str, str]


def count_tolerable_failures(primaries: int) -> int:
    """Return the number of primaries that can fail simultaneously without losing the majority."""
    return (primaries - 1) // 2


def find_quorum_risk_domains(domains: Iterable[str], primaries: int) -> dict[str, int]:
    """Return the primary count of each host or zone whose failure would leave no majority. domains has one entry per primary."""
    counts = Counter(domain for domain in domains if domain)
    return {domain: number for domain, number in counts.items() if number > count_tolerable_failures(primaries)}


def plan_placement(nodes: Sequence[PlacementCandidate], replica_count: int) -> Placement:
    """Return roles for all nodes.

    replica_count: minimum number of replicas per primary. The number of primaries is the largest feasible one
    that tolerates the loss of any host (choose_primary_count).
    Raises OperationError if there are too few primaries, or if replicas cannot be placed on different hosts from their primaries.
    """
    if replica_count < 0:
        raise OperationError(f"replicas is {replica_count}, but must not be negative", "Use 0 to run without replicas.")
    number = _choose_primary_count(nodes, replica_count)
    _check_node_counts(nodes, replica_count, number)
    primaries, promotions = _select_primaries(nodes, replica_count, number)
    replicas = [node for node in nodes if node not in primaries]
    existing = {s.id: promotions.get(s.shard, s.shard) for s in replicas}
    primary_by_replica = _ReplicaMatcher(primaries, replicas, existing, replica_count).match_replicas()
    return Placement(
        primaries=tuple(node.id for node in primaries),
        primary_by_replica={node.id: primary_by_replica[node.id] for node in replicas},
        promotions=promotions,
    )


def _choose_primary_count(nodes: Sequence[PlacementCandidate], replica_count: int) -> int:
    """Return the safe number of primaries, or the declared number if it is higher and there are enough instances."""
    declared = min(sum(node.hint == PRIMARY for node in nodes), len(nodes) // (replica_count + 1))
    return max(choose_primary_count(Counter(node.host for node in nodes), replica_count), declared)


def _check_node_counts(nodes: Sequence[PlacementCandidate], replica_count: int, number: int) -> None:
    if number < (required := count_required_primaries(len({node.host for node in nodes}))):
        raise OperationError(
            f"{len(nodes)} nodes with {format_count(replica_count, 'replica')} per primary are enough for only {number} primaries,"
            f" but {'failover requires' if required > 1 else 'a cluster needs'} at least {required}",
            "Add nodes or reduce the number of replicas.",
        )
    hinted = sum(node.hint == PRIMARY for node in nodes)
    if hinted > number:
        raise OperationError(
            f"{hinted} nodes are declared as primaries, but with {format_count(replica_count, 'replica')} per primary,"
            f" a {len(nodes)}-node cluster can have at most {number}",
            "Declare fewer primaries, add nodes or reduce the number of replicas.",
        )
    if sum(node.hint != REPLICA for node in nodes) < number:
        raise OperationError(
            f"{number} primaries are needed, but only {sum(node.hint != REPLICA for node in nodes)} nodes are eligible because the rest are"
            " declared as replicas",
            "Declare fewer nodes as replicas.",
        )
    if total_replicas := len(nodes) - number:
        _check_host_capacity(nodes, replica_count, total_replicas)


def _check_host_capacity(nodes: Sequence[PlacementCandidate], replica_count: int, total_replicas: int) -> None:
    for host, node_count in Counter(node.host for node in nodes).items():
        # Every primary on this host needs replicas on other hosts, and every replica needs a primary on another host.
        if _compute_host_primary_limit(node_count, replica_count, total_replicas) < 0 or node_count == len(nodes):
            raise OperationError(
                f"{node_count} of {len(nodes)} nodes are on host {host}, so not every primary can have"
                f" {format_count(replica_count, 'replica')} on other hosts",
                "Spread the nodes over more hosts or reduce the number of replicas.",
            )


def _compute_host_primary_limit(node_count: int, replica_count: int, total_replicas: int) -> int:
    """Return the maximum number of primaries on a host whose replicas fit on other hosts, or a negative number if infeasible.

    With p primaries on a host of n nodes, replica_count x p must not exceed total_replicas - (n - p).
    """
    spare = total_replicas - node_count
    if replica_count <= 1:
        return node_count if spare >= 0 or replica_count == 0 else -1
    return spare // (replica_count - 1) if spare >= 0 else -1


def _select_primaries(
    nodes: Sequence[PlacementCandidate], replica_count: int, number: int
) -> tuple[list[PlacementCandidate], dict[str, str]]:
    """Keep the existing primaries, drop or add some to reach the target count, then rebalance to protect the majority."""
    existing = [node for node in nodes if node.is_primary]
    keep = sorted(existing, key=lambda s: (s.hint == REPLICA, s.hint != PRIMARY, nodes.index(s)))[:number]
    primaries = [node for node in existing if node in keep]
    total_replicas = len(nodes) - number
    hosts = Counter(node.host for node in nodes)
    limits = {
        host: _compute_host_primary_limit(node_count, replica_count, total_replicas)
        for host, node_count in hosts.items()
    }
    needed = _find_essential_replicas(nodes, primaries, replica_count)
    while len(primaries) < number:
        primaries.append(_select_next_primary(nodes, primaries, number, limits, needed))
    promotions = _plan_promotions(nodes, primaries, number)
    primary_ids = {promotions.get(node.id, node.id) for node in primaries}
    return [node for node in nodes if node.id in primary_ids], promotions


def _find_essential_replicas(
    nodes: Sequence[PlacementCandidate], primaries: Sequence[PlacementCandidate], replica_count: int
) -> set[str]:
    """Return the replicas that their shards still need, which are poor candidates for new primaries."""
    needed: set[str] = set()
    for primary in primaries:
        fitting = [s for s in nodes if s.shard == primary.id and not s.is_primary and s.host != primary.host]
        needed.update(node.id for node in fitting[:replica_count])
    return needed


def _select_next_primary(
    nodes: Sequence[PlacementCandidate],
    primaries: Sequence[PlacementCandidate],
    number: int,
    limits: Mapping[str, int],
    needed: set[str],
) -> PlacementCandidate:
    chosen = {node.id for node in primaries}
    hosts = Counter(node.host for node in primaries)
    zones = Counter(node.zone for node in primaries)
    sizes = Counter(node.host for node in nodes if node.id not in chosen)
    cap = count_tolerable_failures(number)
    free = [(index, node) for index, node in enumerate(nodes) if node.id not in chosen and node.hint != REPLICA]

    def rank_candidate(item: tuple[int, PlacementCandidate]) -> tuple[object, ...]:
        index, node = item
        return (
            node.hint != PRIMARY,
            hosts[node.host] >= limits[node.host],
            node.id in needed,
            hosts[node.host] >= cap,
            bool(node.zone) and zones[node.zone] >= cap,
            hosts[node.host],
            zones[node.zone],
            bool(node.shard),
            -sizes[node.host] if limits[node.host] > 1 else 0,
            index,
        )

    return min(free, key=rank_candidate)[1]


def _plan_promotions(
    nodes: Sequence[PlacementCandidate], primaries: Sequence[PlacementCandidate], number: int
) -> dict[str, str]:
    """Select the replicas to promote: declared primaries first, then any needed to protect the majority."""
    members: dict[str, list[PlacementCandidate]] = {}
    for node in nodes:
        if node.shard and not node.is_primary and node not in primaries:
            members.setdefault(node.shard, []).append(node)
    current = {primary.id: primary for primary in primaries}
    for primary in primaries:
        wanted = [node for node in members.get(primary.id, []) if node.hint == PRIMARY]
        if wanted and primary.hint != PRIMARY:
            current[primary.id] = wanted[0]
    for get_domain in (attrgetter("host"), attrgetter("zone")):
        _balance_failure_domains(current, members, number, get_domain)
    return {old: node.id for old, node in current.items() if node.id != old}


def _balance_failure_domains(
    current: dict[str, PlacementCandidate],
    members: Mapping[str, list[PlacementCandidate]],
    number: int,
    get_domain: DomainGetter,
) -> None:
    """Move primaries off overloaded hosts or zones, using the shortest chain of failovers that reaches spare capacity."""
    cap = count_tolerable_failures(number)
    while True:
        counts = Counter(get_domain(node) for node in current.values())
        over = sorted(domain for domain, count in counts.items() if domain and count > cap)
        chain = next(
            filter(None, (_find_failover_chain(domain, current, members, cap, get_domain) for domain in over)), None
        )
        if chain is None:
            return
        current.update(chain)


def _find_failover_chain(
    start: str,
    current: Mapping[str, PlacementCandidate],
    members: Mapping[str, list[PlacementCandidate]],
    cap: int,
    get_domain: DomainGetter,
) -> dict[str, PlacementCandidate] | None:
    """Search hosts or zones breadth-first. Each edge is the failover of one shard."""
    counts = Counter(get_domain(node) for node in current.values())
    queue: list[tuple[str, dict[str, PlacementCandidate]]] = [(start, {})]
    seen = {start}
    while queue:
        where, taken = queue.pop(0)
        options = [
            (shard, node)
            for shard, primary in current.items()
            if shard not in taken and get_domain(primary) == where and primary.hint != PRIMARY
            for node in members.get(shard, [])
            if node.hint != REPLICA
            and get_domain(node) not in seen
            and not _would_overload_host(current, primary, node, cap)
        ]
        options.sort(key=lambda item: counts[get_domain(item[1])])
        for shard, node in options:
            domain = get_domain(node)
            if domain in seen:
                continue
            seen.add(domain)
            step = {**taken, shard: node}
            if counts[domain] < cap:
                return step
            queue.append((domain, step))
    return None


def _would_overload_host(
    current: Mapping[str, PlacementCandidate], primary: PlacementCandidate, node: PlacementCandidate, cap: int
) -> bool:
    """Return whether a failover that rebalances zones would overload the new primary's host."""
    on_host = sum(other.host == node.host for other in current.values())
    return primary.zone != node.zone and primary.host != node.host and on_host > cap


class _ReplicaMatcher:
    """Match replicas to primaries using augmenting paths, starting from the current assignments."""

    def __init__(
        self,
        primaries: Sequence[PlacementCandidate],
        replicas: Sequence[PlacementCandidate],
        existing: Mapping[str, str],
        replica_count: int,
    ) -> None:
        self.primaries = {node.id: node for node in primaries}
        self.replicas = {node.id: node for node in replicas}
        self.existing = existing
        self.replica_count = replica_count
        self.replicas_by_primary: dict[str, list[str]] = {node.id: [] for node in primaries}
        self.primary_by_replica: dict[str, str] = {}
        self.host_pairs: Counter[tuple[str, str]] = Counter()

    def match_replicas(self) -> dict[str, str]:
        """Return the primary of each replica."""
        for are_separated in (self._is_in_other_zone, self._is_on_other_host):
            self._keep_current_pairs(are_separated)
            for _round in range(self.replica_count):
                for primary in self.primaries:
                    self._attach_best_free_replica(primary, _round + 1, are_separated)
            for primary in self.primaries:
                while len(self.replicas_by_primary[primary]) < self.replica_count and self._augment_matching(
                    primary, are_separated
                ):
                    pass
        _require_enough_replicas(self.primaries, self.replicas_by_primary, self.replica_count)
        self._attach_surplus_replicas()
        self._spread_shard_replicas()
        return self.primary_by_replica

    def _is_on_other_host(self, primary: str, replica: str) -> bool:
        return self.primaries[primary].host != self.replicas[replica].host

    def _is_in_other_zone(self, primary: str, replica: str) -> bool:
        zone = self.primaries[primary].zone
        return self._is_on_other_host(primary, replica) and (not zone or zone != self.replicas[replica].zone)

    def _attach_replica(self, primary: str, replica: str) -> None:
        self._detach_replica(replica)
        self.replicas_by_primary[primary].append(replica)
        self.primary_by_replica[replica] = primary
        self.host_pairs[self.primaries[primary].host, self.replicas[replica].host] += 1

    def _detach_replica(self, replica: str) -> None:
        primary = self.primary_by_replica.pop(replica, None)
        if primary is not None:
            self.replicas_by_primary[primary].remove(replica)
            self.host_pairs[self.primaries[primary].host, self.replicas[replica].host] -= 1

    def _keep_current_pairs(self, are_separated: SeparationRule) -> None:
        for replica, primary in self.existing.items():
            if (
                replica in self.primary_by_replica
                or primary not in self.primaries
                or not are_separated(primary, replica)
            ):
                continue
            if len(self.replicas_by_primary[primary]) < self.replica_count:
                self._attach_replica(primary, replica)

    def _attach_best_free_replica(self, primary: str, wanted: int, are_separated: SeparationRule) -> None:
        if len(self.replicas_by_primary[primary]) >= wanted:
            return
        free = [f for f in self.replicas if f not in self.primary_by_replica and are_separated(primary, f)]
        if free:
            self._attach_replica(primary, min(free, key=lambda replica: self._rank_replica(primary, replica)))

    def _rank_replica(self, primary: str, replica: str) -> tuple[object, ...]:
        """Prefer hosts without a sibling replica, then the least used host pairs, then inventory order."""
        host = self.replicas[replica].host
        siblings = {self.replicas[other].host for other in self.replicas_by_primary[primary]}
        has_other_primary = self.existing.get(replica, "") in self.primaries
        return host in siblings, has_other_primary, self.host_pairs[self.primaries[primary].host, host]

    def _augment_matching(self, primary: str, are_separated: SeparationRule) -> bool:
        """Find another replica for a primary by reassigning replicas along the shortest chain of primaries."""
        predecessors: dict[str, tuple[str, str]] = {}
        queue, seen = [primary], {primary}
        while queue:
            at = queue.pop(0)
            for replica in self.replicas:
                if not are_separated(at, replica):
                    continue
                owner = self.primary_by_replica.get(replica)
                if owner is None or len(self.replicas_by_primary[owner]) > self.replica_count:
                    self._reassign_along_path(primary, at, replica, predecessors)
                    return True
                if owner not in seen:
                    seen.add(owner)
                    predecessors[owner] = (at, replica)
                    queue.append(owner)
        return False

    def _reassign_along_path(
        self, primary: str, at: str, replica: str, predecessors: Mapping[str, tuple[str, str]]
    ) -> None:
        self._attach_replica(at, replica)
        while at != primary:
            at, replica = predecessors[at]
            self._attach_replica(at, replica)

    def _attach_surplus_replicas(self) -> None:
        """Attach each surplus replica to its current primary if possible, otherwise to the one with the fewest replicas."""
        for replica in [f for f in self.replicas if f not in self.primary_by_replica]:
            current_primary = self.existing.get(replica, "")
            for are_separated in (self._is_in_other_zone, self._is_on_other_host):
                fitting = [primary for primary in self.primaries if are_separated(primary, replica)]
                if fitting:
                    best = min(fitting, key=lambda p: (p != current_primary, len(self.replicas_by_primary[p])))
                    self._attach_replica(best, replica)
                    break
            else:
                raise OperationError(
                    f"Replica {replica} on host {self.replicas[replica].host} cannot be assigned to a primary on another host",
                    "Spread the nodes over more hosts.",
                )

    def _spread_shard_replicas(self) -> None:
        """Swap replicas so that siblings run on different hosts, unless that violates another constraint."""
        for primary in self.primaries:
            hosts: set[str] = set()
            for replica in list(self.replicas_by_primary[primary]):
                host = self.replicas[replica].host
                if host in hosts and self.existing.get(replica) != primary:
                    self._swap_replica(primary, replica)
                    host = self.replicas[self.replicas_by_primary[primary][-1]].host
                hosts.add(host)

    def _swap_replica(self, primary: str, replica: str) -> None:
        for other, owner in self.primary_by_replica.items():
            if owner == primary or self.existing.get(other) == owner:
                continue
            mine = {self.replicas[f].host for f in self.replicas_by_primary[primary] if f != replica}
            theirs = {self.replicas[f].host for f in self.replicas_by_primary[owner] if f != other}
            if self.replicas[other].host in mine or self.replicas[replica].host in theirs:
                continue
            other_rule = self._is_in_other_zone if self._is_in_other_zone(owner, other) else self._is_on_other_host
            own_rule = self._is_in_other_zone if self._is_in_other_zone(primary, replica) else self._is_on_other_host
            if other_rule(owner, replica) and own_rule(primary, other):
                self._detach_replica(other)
                self._attach_replica(owner, replica)
                self._attach_replica(primary, other)
                return


def _require_enough_replicas(
    primaries: Mapping[str, PlacementCandidate], replicas_by_primary: Mapping[str, list[str]], replica_count: int
) -> None:
    for primary, replicas in replicas_by_primary.items():
        if len(replicas) < replica_count:
            raise OperationError(
                f"Primary {primary} on host {primaries[primary].host} needs {format_count(replica_count, 'replica')}"
                f" on other hosts, but only {len(replicas)} are available",
                "Spread the nodes over more hosts or reduce the number of replicas.",
            )
