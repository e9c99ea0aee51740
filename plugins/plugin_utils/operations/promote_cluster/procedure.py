# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of promote_cluster.yml. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure
from ..shared_steps import query_patroni
from . import steps


def run(context: Context) -> Procedure:
    """Promote the standby leader. On a primary cluster, only create the slots that an interrupted run has left out."""
    (response,) = (yield query_patroni("Find the Patroni leader", context.hosts[:1])).values()
    leader, is_standby = response["result"].get("leader"), response["result"].get("standby")
    name, confirmation = context.plan["name"], context.options["confirm_promote"]
    if leader not in context.hosts or (is_standby and not context.check_mode and confirmation != name):
        raise OperationError(
            f"Nothing was changed. This playbook enables writes on the standby cluster. The leader ({leader or 'none'})"
            f" must be reachable (reachable hosts: {', '.join(context.hosts)})",
            "Make sure that the former primary site is shut down or demoted (demote_cluster.yml), then rerun the playbook"
            f" with -e confirm_promote={name} (confirm_promote is '{confirmation}')",
        )
    if is_standby:
        yield steps.suppress_alerts(context.hosts, "primary")
    promotion = (yield steps.promote_leader([leader]))[leader]
    yield steps.reconcile_logical_slots(context)
    yield OperatorMessage(promotion["msg"])
