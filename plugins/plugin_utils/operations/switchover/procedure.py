# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of switchover.yml. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure, Values, VariableQuery, join_sentences
from ..rolling_steps import can_switch_over
from ..shared_steps import inspect_pools, resume_pools
from . import preconditions, steps

ARCHIVE_WARNING = (
    "WARNING: A backup host is down, so its WAL archive may be missing the old primary's last segments. When the host is back online,"
    " run backup.yml to take a new base backup for point-in-time recovery."
)


def run(context: Context) -> Procedure:
    """Promote a replica. Patroni holds the only state, so a rerun simply starts from the current leader."""
    members, balancers = context.list_play_hosts("postgresql"), context.list_group_hosts("balancer")
    if not can_switch_over(context) and not context.options["switchover_candidate"]:
        raise OperationError(
            "Nothing was changed. A switchover needs a second member that can be promoted",
            "Add hosts as described in docs/small_clusters.md",
        )
    status = (yield VariableQuery("__preconditions"))[members[0]]
    preconditions.require_reachable_leader(status, members)
    selection = (yield steps.select_candidate([status["leader"]], status["ineligible"]))[status["leader"]]
    old, new = selection["previous_leader"], selection["leader"]
    yield OperatorMessage(_describe_chosen_candidate(selection, bool(balancers)))
    if selection["locks"] and context.options["switchover_lock_delay"] > 0:
        yield steps.delay_advisory_locks([new], selection["locks"])
    if old == new or context.check_mode:
        # Arming a timer fails in the same way if PgBouncer is not responding.
        yield inspect_pools(context.list_play_hosts("balancer"))
        return

    armed, seconds = (yield steps.start_pool_resume_timers(balancers, old, new)), 0
    try:
        preconditions.require_pool_resume_timers(old, balancers, armed)
        seconds = (yield steps.switch_over([old], new, balancers)).get(old, {}).get("seconds", 0)
        if not seconds:
            # Patroni may have received the request, and may still complete it.
            raise OperationError(
                f"The switchover from {old} to {new} could not be verified. PgBouncer has been resumed",
                f"See the error on {old} above. Run status.yml to see the current leader",
            )
    finally:
        # If nothing was switched, clients need not wait for a new leader.
        resumed = yield resume_pools(list(armed), context.options["switchover_max_pause"] if seconds else 0)

    cluster = (yield steps.wait_for_replicas([old], context.list_group_hosts("postgresql")))[old]
    if set(context.groups.get("backup", ())) & set(context.plan["hosts_down"]):
        yield OperatorMessage(ARCHIVE_WARNING)
    pauses = {name: resumed.get(name, {}).get("pause") or {} for name in balancers}
    longest = max((pause.get("seconds") or 0 for pause in pauses.values()), default=0)
    summary = join_sentences(
        f"{cluster['leader']} is now the primary, on timeline {cluster['timeline']}, and {old} is a replica.",
        longest and f"Clients of the pools waited for at most {longest:.1f} s.",
    )
    yield OperatorMessage(
        {
            "previous_leader": old,
            "leader": cluster["leader"],
            "timeline": cluster["timeline"],
            "switchover_seconds": seconds,
            "checkpoint_seconds": selection["checkpoints"],
            "pause_seconds": {name: pause.get("seconds") for name, pause in pauses.items()},
            "resumed_by": {name: pause.get("reason") for name, pause in pauses.items()},
        },
        summary=summary,
    )


def _describe_chosen_candidate(selection: Values, has_balancers: bool) -> str:
    old, new = selection["previous_leader"], selection["leader"]
    return join_sentences(
        f"{old} is already the leader, so there is nothing to do."
        if old == new
        else f"Switchover from {old} to {new}.",
        old != new
        and not has_balancers
        and "No load balancer is running, so connections to the old leader will be dropped.",
        "; ".join(f"{name} {reason}" for name, reason in selection["ineligible"].items()),
    )
