# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of a rolling Valkey restart, for site.yml and update.yml. No I/O."""

from __future__ import annotations

from ..framework import Context, OperatorMessage, Procedure, Step, VariableQuery
from ..rolling_steps import stop_rebalance_timer
from . import steps
from .planner import assign_replication_roles, plan_restarts


def run(context: Context) -> Procedure:
    """Restart the instances for which the valkey role has registered a reason. A rerun finds the restarts that are still pending."""
    first, configured = context.hosts[0], (yield VariableQuery("__valkey_configured"))
    if context.plan["valkey"]["mode"] == "cluster":
        # In check mode, the role does not inspect the cluster unless its servers are running.
        nodes = (yield VariableQuery("__valkey_cluster"))[first].get("nodes", [])
    else:
        primary = (yield VariableQuery("__valkey_sentinel"))[first].get("primary")
        nodes = assign_replication_roles(context.plan["valkey"]["nodes"], primary) if primary else []
    reasons = {
        f"{name}:{instance['port']}": instance["restart"]
        for name in context.hosts
        for instance in configured[name].get("instances", ())
    }
    if restarts := plan_restarts(nodes, reasons):
        yield OperatorMessage("\n".join(map(str, restarts)), announces_change=True)
    if context.check_mode:
        return
    is_upgrade = any("program" in restart.reasons for restart in restarts)
    if is_upgrade:
        # If the timer promoted an upgraded replica, the old primary could not read its data format and could not rejoin the shard.
        yield stop_rebalance_timer(context.hosts)
    for restart in restarts:
        yield steps.drain_instance([restart.host], restart)
        yield steps.restart_instance([restart.host], restart)
    if is_upgrade:
        yield Step("Finish the Valkey upgrade", context.hosts, task_file="_site/tasks/finish_valkey_upgrade.yml")
