# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps that restart a Valkey instance. No I/O."""

from __future__ import annotations

from ..framework import StepHost, Task, Tasks, step
from ..rolling_steps import (
    build_systemd_task,
    build_valkey_failover_task,
    build_valkey_switchover_task,
    build_valkey_wait_task,
)
from .planner import InstanceRestart


@step("Verify that the cluster is healthy, and fail over if the instance is a primary")
def drain_instance(host: StepHost, restart: InstanceRestart) -> Tasks:
    """In replication mode, an earlier switchover may have promoted the instance, so the module decides."""
    yield build_valkey_wait_task(host, 60)
    if host.plan["valkey"]["mode"] == "replication" and host.plan["valkey"]["replicas"]:
        yield build_valkey_switchover_task(host)
    elif restart.needs_failover:
        yield build_valkey_failover_task(host, restart.port, "away_from")


@step("Restart the server and wait until the cluster is healthy")
def restart_instance(host: StepHost, restart: InstanceRestart) -> Tasks:
    """Then fail back. Otherwise, each restart would skew the distribution of primaries across hosts."""
    unit = f"valkey-server@{restart.port}.service"
    yield Task("_suppress_alerts", {"services": [unit]})
    yield build_systemd_task(unit, "restarted")
    yield build_valkey_wait_task(host, 300)
    yield Task("_suppress_alerts", {"services": [unit], "state": "ended"})
    if restart.needs_failover and host.plan["valkey"]["mode"] == "cluster":
        yield build_valkey_failover_task(host, restart.port, "target")
