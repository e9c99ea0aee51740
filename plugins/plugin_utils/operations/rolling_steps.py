# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Tasks and steps of the operations that take one host or instance out of service at a time. No I/O."""

from __future__ import annotations

from ..urls import format_uri_host
from .framework import Context, StepHost, Task, Tasks, Values, step
from .shared_steps import build_health_wait_task, build_pgbouncer_check_task

# The findings that stop a rolling operation.
ETCD_BLOCKING_RULES = (
    "etcd_quorum",
    "etcd_quorum_margin",
    "etcd_member_down",
    "etcd_members",
    "etcd_learner",
    "etcd_leader",
    "etcd_alarm",
    "etcd_lag",
)
# Containers share the host kernel's boot ID, so it cannot be used to detect a reboot.
BOOT_TIME_COMMAND = "systemctl show --property=UserspaceTimestamp --value"


def can_switch_over(context: Context) -> bool:
    """Return whether the inventory has a member that can take over from the primary."""
    return len(context.groups.get("postgresql", ())) > 1 and len(context.plan["patroni"]["candidates"]) > 1


def build_systemd_task(unit: str, state: str) -> Task:
    """Return the task that starts, stops, restarts or reloads a unit."""
    return Task("ansible.builtin.systemd_service", {"name": unit, "state": state})


def build_reboot_task(host: StepHost, command: str, timeout: int) -> Task:
    """Return the task that runs a command to reboot the host, and waits until the host's units are active again."""
    arguments = {
        "reboot_command": command,
        "reboot_timeout": timeout,
        "boot_time_command": BOOT_TIME_COMMAND,
        "test_command": " && ".join(f"systemctl is-active {unit}" for unit in host.plan["units"]) or "true",
    }
    return Task("ansible.builtin.reboot", arguments)


def build_etcd_wait_task(host: StepHost, seconds: int) -> Task:
    """Return the task that waits until all etcd members are healthy."""

    def describe_findings(result: Values) -> str:
        return "; ".join(one["found"] for one in result.get("findings", ()) if one["rule"] in ETCD_BLOCKING_RULES)

    return Task(
        "etcd_cluster_info",
        {**host.plan["etcd"]["connection"], "declared_members": host.plan["groups"]["etcd"], "fail_on": "none"},
        until=lambda result: not result.get("failed") and not describe_findings(result),
        retries=seconds,
        describe_failure=describe_findings,
    )


def build_valkey_wait_task(host: StepHost, seconds: int, *rules: str) -> Task:
    """Return the task that waits until Valkey is available, every replica is synchronized, and the given rules are met."""
    valkey = host.plan["valkey"]
    arguments = {**valkey["connection"], "nodes": valkey["nodes"], "replicas": valkey["replicas"], "fail_on": "none"}
    return Task(
        "valkey_replication_check", {**arguments, "wait": seconds, "wait_for": [*valkey["blocking_rules"], *rules]}
    )


def build_patroni_wait_task(host: StepHost) -> Task:
    """Return the task that waits until all Patroni members are healthy, for as long as a member may take to start."""
    return build_health_wait_task(host, host.plan["patroni"]["start_timeout"], unit="patroni.service")


def has_primary_route(result: Values) -> bool:
    """Return whether the result of haproxy_info shows exactly one server that accepts writes."""
    return (
        not result.get("failed") and sum(one["up"] for one in result["backends"]["read_write_members"]["servers"]) == 1
    )


@step("Wait until the cluster is healthy")
def wait_for_host_services(host: StepHost) -> Tasks:
    """Each host waits for the clusters that it belongs to."""
    groups = host.plan["groups"]
    if host.name in groups["etcd"]:
        yield build_etcd_wait_task(host, 120)
    if host.name in groups["postgresql"]:
        yield build_patroni_wait_task(host)
    if host.name in groups["balancer"]:
        yield build_pgbouncer_check_task(host)
        if not host.plan["patroni"]["standby_cluster"]:
            yield Task("haproxy_info", until=has_primary_route, retries=60)
    if host.name in groups["valkey"]:
        yield build_valkey_wait_task(host, 300)


@step("Stop the timer that rebalances Valkey primaries")
def stop_rebalance_timer(_host: StepHost) -> Tasks:
    """The timer starts again at boot, and when the valkey role is applied."""
    yield Task("_service", {"units": [{"name": "valkey-respread.timer", "state": "stopped"}]})


def build_valkey_failover_task(host: StepHost, port: int, option: str) -> Task:
    """Return the task that fails a shard over. option is `away_from` or `target`, and refers to the instance on the port."""
    address = host.plan["address"]
    arguments = {"host": address, "port": port, option: f"{format_uri_host(address)}:{port}"}
    return Task("valkey_failover", {**host.plan["valkey"]["connection"], **arguments})


def build_valkey_switchover_task(host: StepHost) -> Task:
    """Return the task that switches over in replication mode, if the host is the primary."""
    valkey = host.plan["valkey"]
    arguments = {"nodes": valkey["members"], "balancers": valkey["balancers"], "away_from": valkey["node"]}
    return Task("valkey_switchover", {**valkey["connection"], **arguments})


@step("Move Valkey primaries to other hosts")
def move_valkey_primaries(host: StepHost) -> Tasks:
    """There is no failback: the timer rebalances the primaries once all hosts are up again."""
    if not host.plan["valkey"]["replicas"]:
        return
    if host.plan["valkey"]["mode"] == "replication":
        yield build_valkey_switchover_task(host)
    else:
        yield from (build_valkey_failover_task(host, port, "away_from") for port in host.plan["valkey"]["ports"])
