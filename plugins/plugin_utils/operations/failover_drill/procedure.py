# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of failover_drill.yml. No I/O."""

from __future__ import annotations

from dataclasses import replace

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure, Values
from ..rolling_steps import wait_for_host_services
from . import planner, steps


def run(context: Context) -> Procedure:
    """Inject each fault into a healthy cluster. Whatever happens, report the results so far and clean up."""
    name, confirmation = context.plan["name"], context.options["confirm_drill"]
    if confirmation != name and not context.check_mode:
        raise OperationError(
            "Nothing was changed. This playbook causes real failovers, which interrupt your applications",
            f"To continue, add -e confirm_drill={name} (confirm_drill is '{confirmation}')",
        )
    yield steps.stop_drill(context.hosts)
    yield wait_for_host_services(context.hosts)
    states = yield steps.inspect_hosts(context.hosts, context)
    obstacles = planner.select_faults(context, states)
    report: dict[str, str | Values] = {
        fault: f"skipped because {reason}" if reason else "not run" for fault, reason in obstacles.items()
    }
    faults = [fault for fault, reason in obstacles.items() if not reason]
    targets = {fault: f"planned, currently for {planner.locate_fault(context, fault, states).host}" for fault in faults}
    yield OperatorMessage(report | targets, announces_change=True)
    if context.check_mode:
        return
    try:
        if "postgresql" in planner.list_engines(context):
            yield steps.create_table(context.list_play_hosts("postgresql"), context)
        for fault in faults:
            report[fault] = result = yield from _measure_fault(context, fault)
            if result["exceeded_limits"]:
                raise OperationError(
                    f"The drill failed at {fault}: {'; '.join(result['exceeded_limits'])}",
                    "Review the logs of the failover, or raise the limit",
                )
    finally:
        yield OperatorMessage(report)
        yield replace(steps.stop_drill(context.hosts), defers_errors=True)
        yield steps.delete_data(context.list_play_hosts("postgresql", "valkey"), context)


def _measure_fault(context: Context, name: str) -> Procedure:
    """Inject one fault while the writers run, wait for the cluster to recover, and return the fault's entry in the report."""
    if name in planner.HOST_FAULTS and {*context.list_group_hosts("valkey")} & {*context.plan["patroni"]["candidates"]}:
        yield steps.wait_for_valkey_placement(context.list_group_hosts("valkey")[:1])
    fault = planner.locate_fault(context, name, (yield steps.inspect_hosts(context.hosts, context)))
    writers = {engine: planner.choose_writer(context, engine, fault) for engine in planner.list_engines(context)}
    yield OperatorMessage(f"Injecting {name} on {fault.host}.")
    for engine, host in writers.items():
        yield steps.start_writers([host], context, engine, fault)
    yield steps.inject_fault([fault.host], fault)
    for engine, host in writers.items():
        yield steps.wait_for_writes([host], context, engine)
    yield steps.undo_fault([fault.host])
    yield wait_for_host_services(context.hosts)
    downtime, lost, exceeded = {}, {}, list[str]()
    for engine, host in writers.items():
        result = (yield steps.measure_writes([host], context, engine))[host]
        downtime.update(result["downtime"])
        lost.update(result["lost"])
        exceeded += planner.list_exceeded_limits(context.options, engine, result)
    yield steps.stop_drill([*dict.fromkeys(writers.values())])
    yield steps.restore_alerts([fault.host], fault)
    return {"host": fault.host, "downtime_seconds": downtime, "lost_writes": lost, "exceeded_limits": exceeded}
