# SPDX-License-Identifier: Apache-2.0
"""The fault catalog: each fault's injection method, duration and expected effects."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any

from support.faults import injectors as b
from support.faults import operations as o
from support.faults.injectors import InjectedFault
from support.faults.targets import FaultTargets

# Target directories for the full-disk faults.
POSTGRESQL_WAL = "/var/lib/postgresql/*/*/pg_wal"
POSTGRESQL_TABLES = "/var/lib/postgresql/*/*/base"
ETCD_DATA = "/var/lib/etcd/*"
# If Patroni is frozen or oversleeps, the consequences are only visible once the leader lock expires (ttl, 20 s).
PAST_TTL = 25.0


class EndCondition(Enum):
    """The condition that ends a fault early.

    SERVED: PostgreSQL writes succeed on every read-write route.
    MOVED: another server has been promoted, and writes have since resumed as for SERVED.
    KEYS: Valkey writes succeed on every shard.
    """

    TIME = "time"
    SERVED = "served"
    MOVED = "moved"
    KEYS = "keys"


@dataclass(frozen=True)
class Fault:
    """A fault that can be injected into the lab.

    hold: seconds until the fault is reverted.
    until: the condition that ends the fault early. Unless it is TIME, service must resume while the fault is active.
    freezes: whether the fault suspends the processes that fence the old primary. Without a watchdog device, that primary keeps
        accepting connections, but no standby confirms its commits.
    crowding: whether the fault takes down a host, in which case no host may run a majority of the Valkey primaries.
    chance: whether random schedules may include the fault.
    """

    name: str
    description: str
    inject: Callable[[FaultTargets], InjectedFault]
    hold: float = 3.0
    until: EndCondition = EndCondition.TIME
    freezes: bool = False
    crowding: bool = False
    chance: bool = True


def _build_service_fault(
    name: str, unit: str, where: Callable[[FaultTargets], b.Machine], signal: str, **more: Any
) -> Fault:
    words = {"KILL": ("killed", "kill -9"), "STOP": ("stopped", "SIGSTOP")}[signal]
    return Fault(f"{name} {words[0]}", f"{words[1]} of {name}", b.signal_service(unit, where, signal), **more)


def _find_etcd_follower(lab: FaultTargets) -> b.Machine:
    return lab.others(lab.etcd_leader())[0]


PROCESSES = [
    Fault(
        "postmaster killed", "kill -9 of the primary's postmaster", b.signal_postmaster("KILL"), 30, EndCondition.MOVED
    ),
    _build_service_fault("primary's Patroni", "patroni", FaultTargets.primary, "KILL"),
    _build_service_fault("etcd follower", "etcd", _find_etcd_follower, "KILL"),
    _build_service_fault("etcd leader", "etcd", FaultTargets.etcd_leader, "KILL"),
    _build_service_fault("PgBouncer", "pgbouncer", b.find_vip_holder, "KILL"),
    _build_service_fault("HAProxy", "haproxy", b.find_vip_holder, "KILL"),
    _build_service_fault("keepalived", "keepalived", b.find_vip_holder, "KILL"),
    Fault("replica killed", "kill -9 of a replica's postmaster", b.signal_replica_postmaster("KILL")),
    Fault(
        "Valkey primary killed",
        "kill -9 of a Valkey primary",
        b.signal_valkey_server("master", "KILL"),
        15,
        EndCondition.KEYS,
    ),
    Fault(
        "Valkey primary down",
        "kill -9 of a Valkey primary that stays down",
        b.kill_valkey_primary,
        20,
        EndCondition.KEYS,
    ),
    Fault("Valkey replica killed", "kill -9 of a Valkey replica", b.signal_valkey_server("slave", "KILL")),
    Fault("postmaster stopped", "SIGSTOP of the primary's postmaster", b.signal_postmaster("STOP"), 10),
    _build_service_fault("primary's Patroni", "patroni", FaultTargets.primary, "STOP", hold=PAST_TTL, freezes=True),
    _build_service_fault("etcd follower", "etcd", _find_etcd_follower, "STOP", hold=6),
    _build_service_fault("etcd leader", "etcd", FaultTargets.etcd_leader, "STOP", hold=6),
    _build_service_fault("PgBouncer", "pgbouncer", b.find_vip_holder, "STOP", hold=8),
    _build_service_fault("HAProxy", "haproxy", b.find_vip_holder, "STOP", hold=8),
    _build_service_fault("keepalived", "keepalived", b.find_vip_holder, "STOP", hold=8),
    Fault("replica stopped", "SIGSTOP of a replica's postmaster", b.signal_replica_postmaster("STOP"), 8),
    Fault(
        "Valkey primary stopped",
        "SIGSTOP of a Valkey primary",
        b.signal_valkey_server("master", "STOP"),
        20,
        EndCondition.KEYS,
    ),
    Fault("Valkey replica stopped", "SIGSTOP of a Valkey replica", b.signal_valkey_server("slave", "STOP"), 8),
]

HOSTS = [
    Fault(
        "primary's host killed",
        "power loss of the primary's host",
        b.stop_host("kill", FaultTargets.primary),
        40,
        EndCondition.MOVED,
        crowding=True,
    ),
    Fault(
        "replica's host killed",
        "power loss of a replica's host",
        b.stop_host("kill", FaultTargets.replica),
        8,
        crowding=True,
    ),
    Fault(
        "balancer killed",
        "power loss on the host with the virtual IP",
        b.stop_host("kill", b.find_vip_holder),
        40,
        EndCondition.SERVED,
        crowding=True,
    ),
    Fault(
        "primary's host paused",
        "the primary's host is frozen",
        b.stop_host("pause", FaultTargets.primary),
        40,
        EndCondition.MOVED,
        freezes=True,
        crowding=True,
    ),
    Fault(
        "replica's host paused",
        "a replica's host is frozen",
        b.stop_host("pause", FaultTargets.replica),
        8,
        crowding=True,
    ),
]

NETWORKS = [
    Fault(
        "primary isolated",
        "no packet in or out of the primary's host",
        b.isolate_host(FaultTargets.primary),
        40,
        EndCondition.MOVED,
        crowding=True,
    ),
    Fault(
        "primary partitioned from peers",
        "the primary's host cannot reach its peers, but clients can reach it",
        b.partition_from_peers,
        40,
        EndCondition.MOVED,
        crowding=True,
    ),
    Fault(
        "primary inbound traffic dropped",
        "packets from its peers to the primary's host are dropped",
        b.drop_one_direction("INPUT"),
        40,
        EndCondition.MOVED,
        crowding=True,
    ),
    Fault(
        "primary outbound traffic dropped",
        "packets from the primary's host to its peers are dropped",
        b.drop_one_direction("OUTPUT"),
        40,
        EndCondition.MOVED,
        crowding=True,
    ),
    Fault(
        "primary partitioned from etcd", "only etcd's ports are blocked", b.partition_from_etcd, 40, EndCondition.MOVED
    ),
    Fault(
        "replica isolated",
        "no packet in or out of a replica's host",
        b.isolate_host(FaultTargets.replica),
        8,
        crowding=True,
    ),
    Fault(
        "balancer partitioned from clients",
        "clients cannot reach the host with the virtual IP",
        b.partition_from_clients,
        10,
    ),
    Fault("lossy network", "one packet in five of the primary's host is lost", b.drop_some_packets, 12),
    Fault("slow network", "the primary's host sends 1 Mbit/s", b.limit_bandwidth, 12),
]

STORES = [
    Fault("etcd quorum lost", "two of three etcd members are down", b.break_etcd_quorum, 12),
    Fault(
        "etcd member's data lost",
        "a follower's data is deleted and site.yml adds the member again",
        o.delete_etcd_data,
        5,
        chance=False,
    ),
    Fault(
        "etcd disk full",
        "the etcd leader's disk is full",
        b.fill_disk("etcd", ETCD_DATA, "200m", FaultTargets.etcd_leader),
        8,
        chance=False,
    ),
    Fault(
        "WAL disk full",
        "the primary's WAL disk is full",
        b.fill_disk("patroni", POSTGRESQL_WAL, "2g", FaultTargets.primary),
        12,
        chance=False,
    ),
    Fault(
        "data disk full",
        "the primary's data disk is full",
        b.fill_disk("patroni", POSTGRESQL_TABLES, "1g", FaultTargets.primary),
        12,
        chance=False,
    ),
    Fault(
        "clock stepped forward",
        "the clock of the primary's Patroni, guard and PostgreSQL is an hour ahead",
        b.step_clock("+1h"),
        PAST_TTL,
        chance=False,
    ),
    Fault(
        "clock stepped back",
        "the clock of the primary's Patroni, guard and PostgreSQL is an hour behind",
        b.step_clock("-1h"),
        PAST_TTL,
        chance=False,
    ),
]

WORK = [
    Fault(
        "planned switchover",
        "switchover.yml on a healthy cluster",
        o.run_planned_switchover,
        2,
        chance=False,
    ),
    Fault(
        "candidate killed during switchover",
        "the candidate's host dies while it takes over",
        o.interrupt_switchover("candidate"),
        40,
        EndCondition.SERVED,
        crowding=True,
        chance=False,
    ),
    Fault(
        "primary killed during switchover",
        "the old primary's host dies while its pools are paused",
        o.interrupt_switchover("primary"),
        40,
        EndCondition.MOVED,
        crowding=True,
        chance=False,
    ),
    Fault(
        "switchover killed",
        "the playbook dies while the pools are paused",
        o.interrupt_switchover("playbook"),
        25,
        EndCondition.SERVED,
        chance=False,
    ),
    Fault(
        "primary killed during backup",
        "the primary's postmaster dies while pgBackRest copies",
        o.interrupt_backup,
        30,
        EndCondition.MOVED,
        chance=False,
    ),
    Fault(
        "Valkey primary killed during reshard",
        "the source of the slots dies while they move",
        o.interrupt_resharding,
        8,
        crowding=True,
        chance=False,
    ),
    Fault(
        "primary killed during rolling update",
        "the primary's postmaster dies while update.yml restarts the replicas",
        o.interrupt_rolling_update,
        30,
        EndCondition.MOVED,
        chance=False,
    ),
    Fault(
        "host killed during rolling restart",
        "a host dies while another one's Valkey servers restart",
        o.interrupt_rolling_restart,
        10,
        crowding=True,
        chance=False,
    ),
]

TWO = [
    Fault(
        "primary and etcd leader killed",
        "the primary's host and etcd's leader at once",
        b.kill_primary_and_etcd_leader,
        40,
        EndCondition.MOVED,
        crowding=True,
    ),
    Fault(
        "replica lost, then primary killed",
        "a replica's host is killed, then the primary's postmaster",
        b.combine_faults(b.stop_host("kill", FaultTargets.replica), b.signal_postmaster("KILL"), 3.0),
        30,
        EndCondition.MOVED,
        crowding=True,
    ),
]

POWER_LOSS = Fault("power loss", "all hosts at once, cold start", b.kill_all_hosts, 2, crowding=True)


def _interleave(crowding: Sequence[Fault], calm: Sequence[Fault]) -> list[Fault]:
    """Space out the host-level faults so that other faults can run while the Valkey primaries are rebalanced."""
    ratio = len(calm) / max(1, len(crowding))
    placed = [((n + 0.5) * ratio, fault) for n, fault in enumerate(crowding)] + list(enumerate(calm))
    return [fault for _place, fault in sorted(placed, key=lambda pair: pair[0])]


_EVERY = [*PROCESSES, *HOSTS, *NETWORKS, *STORES, *TWO, *WORK]
# The power loss runs last to clear any state left by the other faults.
FAULTS = [*_interleave([f for f in _EVERY if f.crowding], [f for f in _EVERY if not f.crowding]), POWER_LOSS]

# Faults that only `make faults` and the random schedules inject, and the fault or test that covers each in the full suite.
REPETITIONS = {
    "etcd follower killed": "etcd leader killed",
    "etcd follower stopped": "etcd leader stopped",
    "replica's host paused": "replica isolated",
    "data disk full": "WAL disk full",
    "planned switchover": "test_switchover.py::test_switchover_under_load_causes_no_errors",
    "power loss": "test_power_cuts.py::test_cuts_in_the_fault_campaign",
}
TESTED = [fault.name for fault in FAULTS if fault.name not in REPETITIONS]

NOT_RUN = {
    "clock of a whole host": "containers share the machine's clock, and its kernel lets nobody set it for one of them; etcd and"
    " HAProxy cannot be shown another one",
    "latency and jitter": "the kernel of this machine may lack netem; loss and bandwidth stand for a bad network",
}
