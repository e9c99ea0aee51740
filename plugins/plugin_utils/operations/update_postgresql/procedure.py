# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of update.yml for Patroni and PostgreSQL. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure, Stage, StepError, join_sentences
from ..primary_restart import restart_if_pending, restart_primary
from ..rolling_steps import can_switch_over
from . import steps
from .planner import MemberUpdate, plan_restarts

REMEDY = "The remaining members were not changed. Repair this member, then rerun update.yml to resume"


def run(context: Context) -> Procedure:
    """Update the replicas, let the playbook switch over, then update the former primary.

    A primary that no member can take over from is restarted in place, while the pools are paused.
    """
    leaders = yield from _update_replicas(context)
    context = yield Stage("primary", {"needs_switchover": bool(leaders) and can_switch_over(context)})
    if context.check_mode:
        return
    for update in leaders:
        yield from _update_member(update) if can_switch_over(context) else _update_in_place(context, update)
    # Some changes, such as lowering max_connections, must be applied on the primary before the replicas, so they are still pending.
    (cluster,) = (yield steps.inspect_cluster(context.list_play_hosts("postgresql")[:1], 30)).values()
    yield from restart_if_pending(context, cluster, "switchover")
    if cluster["pending_restart"]:
        yield from _update_replicas(context)


def _update_replicas(context: Context) -> Procedure:
    """Show the plan and update the replicas. Return the leader's update in a list, if it needs one."""
    members = context.list_play_hosts("postgresql")
    status = yield steps.inspect_packages(members)
    (cluster,) = (yield steps.inspect_cluster(members[:1], 30)).values()
    updates = plan_restarts(cluster["members"], status, can_switch_over=can_switch_over(context))
    if updates:
        yield OperatorMessage("\n".join(map(str, updates)), announces_change=True)
    for update in updates:
        if not (update.is_leader or context.check_mode):
            yield from _update_member(update)
    return [update for update in updates if update.is_leader]


def _update_in_place(context: Context, update: MemberUpdate) -> Procedure:
    if update.packages:
        yield steps.upgrade_packages([update.name], list(update.packages))
    yield steps.run_checkpoint([update.name])
    # Otherwise, only settings are pending, which the caller applies.
    if update.restarts_patroni:
        yield from restart_primary(context, steps.restart_only_primary([update.name]), "switchover")


def _update_member(update: MemberUpdate) -> Procedure:
    name, causes = update.name, []
    try:
        if (yield steps.inspect_cluster([name], 60))[name]["leader"] == name:
            raise OperationError(f"{name} was not restarted because it became the primary during the update", REMEDY)
        if update.packages:
            yield steps.upgrade_packages([name], list(update.packages))
        try:
            yield steps.restart_member([name], update.restarts_patroni)
        except StepError:
            if not update.restarts_patroni:
                causes = (yield steps.diagnose_failed_restart([name])).get(name, {}).get("errors", [])
            raise
        yield steps.wait_until_healthy([name])
    except StepError as error:
        raise OperationError(
            join_sentences(f"The update failed on {name} because {error.reason}", *causes), REMEDY
        ) from None
