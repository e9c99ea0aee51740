# SPDX-License-Identifier: Apache-2.0
"""The expected and allowed alerts for each fault, and the alert latency page. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

# Seconds for Prometheus to detect a state: three holdfast-metrics cycles with their timeouts, one scrape and one rule evaluation.
SEEN = 90


@dataclass(frozen=True)
class ExpectedAlert:
    """The alerts expected for a fault.

    alert: the alert that must fire, if any.
    unit: the required prefix of the alert's unit name.
    critical: other critical alerts that may legitimately fire.
    played: whether the fault or its repair runs a playbook, which can suppress alerts.
    why: the reason that no alert is expected, if `alert` is empty.
    """

    alert: str = ""
    unit: str = ""
    critical: tuple[str, ...] = ()
    played: bool = False
    why: str = ""

    def is_in(self, alerts: list[dict[str, str]]) -> bool:
        """Return whether any of the label sets matches the expected alert."""
        return any(one["alertname"] == self.alert and one.get("name", "").startswith(self.unit) for one in alerts)


@dataclass
class ObservedAlerts:
    """The alerts observed for a fault.

    bound, fired, received: the firing deadline, firing time and webhook delivery time, in seconds after injection.
    others: the name and severity of every other alert that fired before recovery.
    """

    day: str
    bound: int = 0
    fired: int | None = None
    received: int | None = None
    others: dict[str, str] = field(default_factory=dict)


def _expect_restart(unit: str) -> ExpectedAlert:
    return ExpectedAlert("ServiceRestarted", unit)


# The lab has one replica per shard, so a prolonged host outage leaves some shards without a replica.
_SHORT = ("ValkeyReplicaMissing", "PostgreSQLReplicaBroken")
_ROUTES = ("RouteDown", "RouteMisdirected")
_LOST = ExpectedAlert("HostDown", critical=_SHORT)
# Prometheus can still reach a partitioned host. Its routes have no backends, and it may also hold the virtual IP.
# PatroniEtcdUnreachable is not expected: with Patroni 4.0.7, patroni_dcs_last_seen kept advancing on such a host with a local etcd member.
_APART = ExpectedAlert("EtcdMemberDown", critical=(*_SHORT, *_ROUTES, "VirtualIPMisassigned"))
_FULL = ExpectedAlert("DiskFull", critical=("ServiceDown", "PostgreSQLReplicaBroken"))
_VALKEY = ExpectedAlert("ValkeyServerDown", critical=("ServiceDown", "ValkeyReplicaMissing"))

EXPECTED_ALERTS = {
    "postmaster killed": ExpectedAlert("PostgreSQLFailedOver"),
    "primary's Patroni killed": _expect_restart("patroni.service"),
    "etcd follower killed": _expect_restart("etcd"),
    "etcd leader killed": _expect_restart("etcd"),
    "PgBouncer killed": _expect_restart("pgbouncer.service"),
    "HAProxy killed": _expect_restart("haproxy"),
    "keepalived killed": _expect_restart("keepalived"),
    "replica killed": ExpectedAlert("PostgreSQLRestarted"),
    "Valkey primary killed": _expect_restart("valkey-server"),
    "Valkey primary down": _VALKEY,
    "Valkey replica killed": _expect_restart("valkey-server"),
    "postmaster stopped": ExpectedAlert("GuardStoppedMember"),
    "primary's Patroni stopped": _expect_restart("patroni.service"),
    "etcd follower stopped": ExpectedAlert("EtcdMemberDown"),
    "etcd leader stopped": ExpectedAlert("EtcdMemberDown"),
    "PgBouncer stopped": ExpectedAlert("RouteDown", critical=_ROUTES),
    "HAProxy stopped": ExpectedAlert(why="only the master process is frozen, and the worker keeps routing traffic"),
    "keepalived stopped": ExpectedAlert(why="only the parent process is frozen, and the child keeps the virtual IP"),
    "replica stopped": ExpectedAlert("PostgreSQLMemberDown", critical=("PostgreSQLReplicaBroken",)),
    "Valkey primary stopped": _VALKEY,
    "Valkey replica stopped": _VALKEY,
    "primary's host killed": _LOST,
    "replica's host killed": _LOST,
    "balancer killed": _LOST,
    "primary's host paused": _LOST,
    "replica's host paused": _LOST,
    "primary isolated": _LOST,
    "primary partitioned from peers": _APART,
    "primary inbound traffic dropped": _APART,
    "primary outbound traffic dropped": _APART,
    "primary partitioned from etcd": replace(_APART, critical=("PostgreSQLReplicaBroken",)),
    "replica isolated": _LOST,
    "balancer partitioned from clients": ExpectedAlert(
        why="this is not visible from inside the cluster, so probe the virtual IP from the client network"
    ),
    "lossy network": ExpectedAlert(why="TCP compensates, and the retransmission rate is no higher than on a busy host"),
    "slow network": ExpectedAlert(
        why="the bandwidth is sufficient for an idle cluster, but replicas would lag under load"
    ),
    "etcd quorum lost": ExpectedAlert("EtcdNoQuorum", critical=("ServiceDown",)),
    "etcd member's data lost": ExpectedAlert("EtcdMemberDown", critical=("ServiceDown",), played=True),
    "etcd disk full": _FULL,
    "WAL disk full": _FULL,
    "data disk full": _FULL,
    "clock stepped forward": ExpectedAlert("HostClockSkew"),
    "clock stepped back": ExpectedAlert("PatroniEtcdUnreachable"),
    "primary and etcd leader killed": _LOST,
    "replica lost, then primary killed": _LOST,
    "planned switchover": ExpectedAlert(why="this is not a failure", played=True),
    "candidate killed during switchover": replace(_LOST, played=True),
    "primary killed during switchover": replace(_LOST, played=True),
    "switchover killed": ExpectedAlert(why="the hosts complete the operation automatically", played=True),
    "primary killed during backup": ExpectedAlert("PostgreSQLFailedOver"),
    "Valkey primary killed during reshard": replace(_expect_restart("valkey-server"), played=True),
    "primary killed during rolling update": ExpectedAlert(
        why="a primary change is expected during an update, and the playbook reports the failure", played=True
    ),
    "host killed during rolling restart": replace(_LOST, played=True),
    "power loss": ExpectedAlert("HostDown", critical=("PostgreSQLNoPrimary", "EtcdNoQuorum")),
}
# One fault for each alert and service, and two during maintenance. Faults that raise the same alert are kept apart, because
# Alertmanager waits two minutes between notifications for one alert name.
REPRESENTATIVE = (
    *("primary's Patroni killed", "replica stopped", "etcd follower killed", "PgBouncer stopped"),
    *("HAProxy killed", "Valkey primary down", "keepalived killed", "postmaster killed", "clock stepped back"),
    *("Valkey replica killed", "primary partitioned from peers", "PgBouncer killed", "replica killed", "power loss"),
    *("postmaster stopped", "etcd quorum lost", "WAL disk full", "clock stepped forward"),
    # The killed playbook comes last, because it leaves its run lock behind.
    *("host killed during rolling restart", "switchover killed"),
)


def find_mismatches(fault: str, seen: ObservedAlerts) -> list[str]:
    """Return the mismatches between the expected and observed alerts."""
    sign = EXPECTED_ALERTS[fault]
    found = [
        f"{name} is critical, and not declared"
        for name, severity in seen.others.items()
        if severity == "critical" and name not in sign.critical
    ]
    if sign.alert and (seen.fired is None or seen.fired > seen.bound):
        found.append(f"{sign.alert} did not fire within {seen.bound} s")
    elif sign.alert and seen.received is None:
        found.append(f"{sign.alert} did not reach the webhook")
    return found


INTRODUCTION = """# Alert latency

This page shows which [alert](../alerts.md) each [fault](faults.md) triggers, and how quickly.
It is generated by `HOLDFAST_ALERT_SPEEDUP=1 pytest tests/e2e/test_alerts.py`, with the shipped durations, and was last updated on {day}.
By default, that command tests only one fault per combination of alert and service. To test them all, set `HOLDFAST_ALL_ALERT_FAULTS=1`.

The tests use the `fast` timing profile and a 15 s scrape interval, with no client load.
Each fault remains in place until a webhook receives the alert or until the cluster recovers automatically.

Times are in seconds from fault injection. Each alert must fire within its `for` duration plus {seen} s for metric collection.
Alertmanager then delays the notification by 15 s, or by up to 2 minutes if it recently sent one for the same alert name.

The last column lists any other alerts that fired. Bold marks an expected critical alert (see `tests/support/faults/expected_alerts.py`).
Informational alerts use a four-minute window, so some may be left over from the previous fault.

| Fault | Alert | Fired | Limit | Delivered | Other alerts before recovery |
|---|---|---|---|---|---|
"""


def format_row(fault: str, seen: ObservedAlerts) -> str:
    """Return the fault's table row."""
    sign = EXPECTED_ALERTS[fault]
    others = [f"**{name}**" if severity == "critical" else name for name, severity in sorted(seen.others.items())]
    named = (
        f"`{sign.alert}` | {seen.fired} | {seen.bound} | {seen.received}" if sign.alert else f"none: {sign.why} | | |"
    )
    return f"| {fault} | {named} | {', '.join(others)} |"


def render_page(results: Mapping[str, ObservedAlerts]) -> str:
    """Render docs/benchmarks/alerts.md from the per-fault results."""
    text = INTRODUCTION.format(day=max(seen.day for seen in results.values()), seen=SEEN)
    text += "".join(f"{format_row(fault, results[fault])}\n" for fault in EXPECTED_ALERTS if fault in results)
    missing = [fault for fault in EXPECTED_ALERTS if fault not in results]
    return text + (f"\nNot run yet: {'; '.join(missing)}.\n" if missing else "")
