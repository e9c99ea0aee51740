# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Tasks and steps that several operations use. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from .framework import Step, StepHost, Task, Tasks, Values, step

SUPPRESS_PRIMARY_ALERTS = Task("_suppress_alerts", {"services": ["primary", "patroni.service"]})
RESTORE_PRIMARY_ALERTS = Task("_suppress_alerts", {**SUPPRESS_PRIMARY_ALERTS.arguments, "state": "ended"})
START_PATRONI = Task("_service", {"units": [{"name": "patroni.service", "enabled": True}]})


def apply_roles(name: str, hosts: Sequence[str], *roles: str, reloads: bool = True) -> Step:
    """Return the step that applies roles in order, each given as ROLE or ROLE/TASK_FILE, unless the host's plan disables it.

    With reloads=False, Patroni's and PgBouncer's files are only written.
    """
    entries = [
        {"name": role, "tasks_from": f"{tasks or 'main'}.yml"}
        for role, _slash, tasks in (entry.partition("/") for entry in roles)
    ]
    variables = {"roles": entries, "reloads": reloads}
    return Step(name, hosts, task_file="_common/tasks/apply_roles.yml", variables=variables)


def query_patroni(name: str, hosts: Sequence[str], **arguments: Any) -> Step:
    """Return the step that gets the `result` of patroni_cluster_info from the first member that responds, or else the `errors`."""

    def list_tasks(host: StepHost) -> Tasks:
        patroni, module = host.plan["patroni"], "holdfast.persistence.patroni_cluster_info"
        options = {**patroni["connection"], **arguments}
        yield Task("_query_members", {"module": module, "options": options, "candidates": {"url": patroni["urls"]}})

    return Step(name, hosts, list_tasks)


def build_pool_state_task(host: StepHost, state: str, **arguments: Any) -> Task:
    """Return the task that changes the state of a load balancer's pools."""
    return Task("pgbouncer_pool", {"socket": host.plan["pgbouncer"]["socket"], "state": state, **arguments})


def build_pgbouncer_check_task(host: StepHost) -> Task:
    """Return the task that fails unless PgBouncer responds."""
    return Task("pgbouncer_info", {"socket": host.plan["pgbouncer"]["socket"]})


@step("Check that PgBouncer is responding")
def inspect_pools(host: StepHost) -> Tasks:
    """Query PgBouncer's console."""
    yield build_pgbouncer_check_task(host)


@step("Resume the pools", defers_errors=True)
def resume_pools(host: StepHost, timeout: int = 0) -> Tasks:
    """Resume the pools, but first wait up to `timeout` seconds for the fallback timer to find the new primary."""
    yield build_pool_state_task(host, "resumed", resume_timeout=timeout)


@step("Inspect the hosts")
def probe_hosts(_host: StepHost) -> Tasks:
    """Return the result of _host_probe."""
    yield Task("_host_probe")


def wait_for_member(host: StepHost) -> Tasks:
    """Wait for the member to run as the leader or a replica."""
    arguments = {
        "wait": host.plan["patroni"]["start_timeout"],
        "expect": {"members": [host.name]},
        "unit": "patroni.service",
    }
    yield Task("patroni_cluster_info", {**host.plan["patroni"]["connection"], **arguments})


def build_health_wait_task(host: StepHost, wait: int, **arguments: Any) -> Task:
    """Return the task that waits until all members are healthy, and returns the `leader` and the `members`."""
    patroni = host.plan["patroni"]
    return Task(
        "patroni_cluster_info", {**patroni["connection"], "wait": wait, "expect": patroni["healthy"], **arguments}
    )


def build_pool_pause_task(host: StepHost, prefix: str = "switchover") -> Task:
    """Return the task that pauses a load balancer's pools, with the limits in the options that start with `prefix`."""
    hold, timeout = host.options[f"{prefix}_max_pause"], host.options[f"{prefix}_pause_timeout"]
    return build_pool_state_task(host, "paused", hold=hold, pause_timeout=timeout)


def build_package_upgrade_task(packages: Sequence[str]) -> Task:
    """Return the task that upgrades packages without letting them restart their services."""
    return Task("ansible.builtin.apt", {"name": packages, "state": "latest", "policy_rc_d": 101, "lock_timeout": 300})


def is_health_result_final(result: Values) -> bool:
    """Return whether patroni_cluster_info has succeeded, or has failed for a reason that more time does not remove."""
    return not (result.get("failed") and result.get("unmet"))
