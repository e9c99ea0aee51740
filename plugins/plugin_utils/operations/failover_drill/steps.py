# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a failover drill. No I/O."""

from __future__ import annotations

from typing import Any

from ...model.secrets import build_password_ref
from ..framework import Context, StepHost, Task, Tasks, step
from ..rolling_steps import build_reboot_task, build_valkey_wait_task
from ..shared_steps import build_health_wait_task
from .planner import HOST_FAULTS, LOSS_LIMITS, Fault, build_routes

SCRIPT = "/run/holdfast/drill-fault"
HISTORY = "/run/holdfast/drill-{}.jsonl"
# A fault outlasts the limit by this many seconds, so that undoing it cannot hide a failover that never happens.
MARGIN_SECONDS = 30
UNDO = Task("ansible.builtin.command", {"argv": ["/bin/sh", SCRIPT, "undo"], "removes": SCRIPT})


def _build_workload_task(host: StepHost, context: Context, engine: str, target: str = "", **arguments: Any) -> Task:
    plan = host.plan
    if engine == "valkey":
        # The fault tests use the same timeout.
        connection = {**plan["valkey"]["connection"], "timeout": 2}
    else:
        certificate = "postgresql" if host.name in plan["groups"]["postgresql"] else "pgbouncer"
        connection = {
            "ca_cert": plan["ca_cert"],
            "client_cert": f"{plan['tls_dir']}/{certificate}.pem",
            "password": build_password_ref("pgbouncer"),
            "login_port": plan["ports"]["postgresql"],
        }
    arguments |= {"engine": engine, "routes": build_routes(context, engine, target), "history": HISTORY.format(engine)}
    return Task("_failover_drill", {**connection, **arguments})


def _build_alerts_task(fault: Fault, state: str) -> Task:
    services = ["*"] if fault.name in HOST_FAULTS else [fault.unit]
    services += {"patroni.service": ["primary"], "haproxy.service": ["keepalived.service"]}.get(fault.unit, [])
    return Task("_suppress_alerts", {"services": services, "state": state})


@step("Undo any fault and stop the writers")
def stop_drill(_host: StepHost) -> Tasks:
    """This also ends the drill of an interrupted run."""
    yield UNDO
    yield Task("_service", {"absent_paths": [HISTORY.format(engine) for engine in LOSS_LIMITS]})


@step("Find the primaries and the virtual IP")
def inspect_hosts(host: StepHost, context: Context) -> Tasks:
    """Return the host's `addresses` and the `stat` of nft. The first host of an engine adds the `leader` or the Valkey `shards`."""
    yield Task("_status", {"query": "host"})
    yield Task("ansible.builtin.stat", {"path": "/usr/sbin/nft", "get_checksum": False, "get_mime": False})
    if host.name in host.plan["groups"]["postgresql"][:1]:
        yield build_health_wait_task(host, 60)
    if host.name in host.plan["groups"]["valkey"][:1]:
        yield _build_workload_task(host, context, "valkey", step="locate")


@step("Wait until Valkey can lose any host")
def wait_for_valkey_placement(host: StepHost) -> Tasks:
    """After a failover, one host can have a majority of the primaries until the timer rebalances them."""
    yield build_valkey_wait_task(host, 300, "host_holds_majority")


@step("Create the drill's role and table")
def create_table(host: StepHost, context: Context) -> Tasks:
    """Only the primary changes anything."""
    yield _build_workload_task(host, context, "postgresql", step="prepare")


@step("Start the writers")
def start_writers(host: StepHost, context: Context, engine: str, fault: Fault) -> Tasks:
    """Fail unless every route accepts writes."""
    yield _build_workload_task(host, context, engine, fault.host, step="start")


@step("Inject the fault")
def inject_fault(host: StepHost, fault: Fault) -> Tasks:
    """The script starts the timer that undoes the fault before it injects it."""
    plan, seconds = host.plan, host.options["failover_drill_max_downtime"] + MARGIN_SECONDS
    valkey = [node["port"] + offset for node in plan["valkey"]["nodes"] for offset in (0, 10000)]
    ports = {
        "isolated_primary": [*plan["ports"].values(), *valkey],
        "lost_load_balancer": [
            port for name, port in plan["ports"].items() if name.startswith(("haproxy", "pgbouncer"))
        ],
    }
    variables = {
        "fault": fault.name,
        "unit": fault.unit,
        "seconds": seconds,
        "ports": sorted({*ports.get(fault.name, ())}),
    }
    yield _build_alerts_task(fault, "started")
    yield Task(
        "_service", {"files": [{"path": SCRIPT, "template": "_failover_drill/templates/fault.j2", "vars": variables}]}
    )
    if fault.name == "hard_reset":
        yield build_reboot_task(host, f"/bin/sh {SCRIPT}", 900)
    else:
        yield Task("ansible.builtin.command", {"argv": ["/bin/sh", SCRIPT]})


@step("Wait until writes resume")
def wait_for_writes(host: StepHost, context: Context, engine: str) -> Tasks:
    """A timeout is not an error, because the report shows it as downtime."""
    seconds = host.options["failover_drill_max_downtime"] + MARGIN_SECONDS
    yield _build_workload_task(host, context, engine, step="wait", seconds=seconds)


@step("Undo the fault")
def undo_fault(_host: StepHost) -> Tasks:
    """The script is gone if the timer has run, or if the host has been reset."""
    yield UNDO


@step("Measure the downtime and verify the acknowledged writes")
def measure_writes(host: StepHost, context: Context, engine: str) -> Tasks:
    """Return the `downtime` and the `lost` writes by route."""
    yield _build_workload_task(host, context, engine, step="report")


@step("Stop suppressing the alerts")
def restore_alerts(_host: StepHost, fault: Fault) -> Tasks:
    """The cluster is healthy again."""
    yield _build_alerts_task(fault, "ended")


@step("Delete the drill's role, table and keys", defers_errors=True)
def delete_data(host: StepHost, context: Context) -> Tasks:
    """Only the PostgreSQL primary and the first Valkey host change anything."""
    if host.name in host.plan["groups"]["postgresql"]:
        yield _build_workload_task(host, context, "postgresql", step="clean")
    if host.name in host.plan["groups"]["valkey"][:1]:
        yield _build_workload_task(host, context, "valkey", step="clean")
