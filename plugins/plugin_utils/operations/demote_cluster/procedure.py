# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of demote_cluster.yml. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure
from ..promote_cluster.steps import reconcile_logical_slots, suppress_alerts
from ..shared_steps import query_patroni
from . import steps


def run(context: Context) -> Procedure:
    """Demote the leader. On a standby cluster, only drop the slots that an interrupted run has left behind."""
    (response,) = (yield query_patroni("Find the Patroni leader", context.hosts[:1])).values()
    leader, is_standby = response["result"].get("leader"), response["result"].get("standby")
    name, confirmation = context.plan["name"], context.options["confirm_demote"]
    upstream = context.plan["patroni"]["standby_cluster"]
    may_demote = "host" in upstream and (context.check_mode or confirmation == name)
    if leader not in context.hosts or not (is_standby or may_demote):
        raise OperationError(
            f"Nothing was changed. This playbook stops all writes to the cluster '{name}'. The leader ({leader or 'none'})"
            f" must be reachable (reachable hosts: {', '.join(context.hosts)})",
            f"Set patroni_standby_cluster.host to the upstream server (currently '{upstream.get('host', '')}'), then rerun"
            f" the playbook with -e confirm_demote={name} (the current value is '{confirmation}')",
        )
    if not is_standby:
        yield suppress_alerts(context.hosts, "primary", "patroni.service")
    demotion = (yield steps.demote_leader([leader]))[leader]
    if demotion["changed"] and not context.check_mode:
        yield steps.wait_for_replication([leader])
    yield reconcile_logical_slots(context)
    yield OperatorMessage(demotion["msg"])
