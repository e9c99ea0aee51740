# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a promotion. A demotion and an adoption use some of them. No I/O."""

from __future__ import annotations

from typing import Any

from ..framework import Context, Step, StepHost, Task, Tasks, step


def build_role_change_task(host: StepHost, state: str, **arguments: Any) -> Task:
    """Return the task that turns the leader's cluster into a `primary` or a `standby` cluster."""
    connection, port = host.plan["patroni"]["connection"], host.plan["ports"]["postgresql"]
    return Task("_patroni_standby", {**connection, "state": state, "port": port, **arguments})


@step("Suppress the alerts for the role change")
def suppress_alerts(_host: StepHost, *services: str) -> Tasks:
    """The alerts stay suppressed until the run ends."""
    yield Task("_suppress_alerts", {"services": services})


@step("Check the remote site, wait for replication, and promote the cluster")
def promote_leader(host: StepHost) -> Tasks:
    """Return a `msg` for the operator."""
    yield build_role_change_task(
        host,
        "primary",
        allow_two_primaries=host.options["promote_allow_two_primaries"],
        wait=host.options["promote_timeout"],
        rewind_password=host.plan["postgresql_rewind_password"],
    )


def reconcile_logical_slots(context: Context) -> Step:
    """Create the logical replication slots on a primary cluster, or drop them on a standby cluster."""
    hosts = context.hosts if context.plan["patroni"]["logical_slots"] else ()
    return Step("Update the logical replication slots", hosts, task_file="_promote_cluster/tasks/reconcile_slots.yml")
