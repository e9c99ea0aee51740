# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restart the primary in place while the pools are paused, for update.yml and upgrade_postgresql.yml. No I/O."""

from __future__ import annotations

from ...module_utils.errors import OperationError
from .framework import Context, Procedure, Step, StepHost, Task, Tasks, Values, step
from .shared_steps import RESTORE_PRIMARY_ALERTS, SUPPRESS_PRIMARY_ALERTS, build_pool_pause_task, resume_pools


@step("Pause the pools", defers_errors=True)
def pause_pools(host: StepHost, option_prefix: str) -> Tasks:
    """Each load balancer resumes its pools by itself if the playbook is interrupted."""
    yield build_pool_pause_task(host, option_prefix)


@step("Restart PostgreSQL", defers_errors=True)
def restart_postgresql(host: StepHost) -> Tasks:
    """Apply the pending settings."""
    yield SUPPRESS_PRIMARY_ALERTS
    yield Task("patroni_member", {**host.plan["patroni"]["connection"], "state": "restarted", "pending": True})


@step("Stop suppressing the alerts for the primary")
def unsilence_alerts(_host: StepHost) -> Tasks:
    """The pools are active again."""
    yield RESTORE_PRIMARY_ALERTS


def restart_if_pending(context: Context, cluster: Values, option_prefix: str) -> Procedure:
    """Restart the cluster's leader if a setting requires it. See restart_primary."""
    if not context.check_mode and cluster.get("leader") in cluster.get("pending_restart", ()):
        yield from restart_primary(context, restart_postgresql([cluster["leader"]]), option_prefix)


def restart_primary(context: Context, restart: Step, option_prefix: str) -> Procedure:
    """Run a step that restarts the primary, once every load balancer has paused its pools.

    The step must defer its errors. option_prefix selects the limits of the pause.
    """
    (leader,), balancers = restart.hosts, context.list_group_hosts("balancer")
    paused = yield pause_pools(balancers, option_prefix)
    try:
        if len(paused) < len(balancers) or not (yield restart):
            raise OperationError(
                f"{leader} was not restarted. PgBouncer was paused on {len(paused)} of {len(balancers)} load balancers"
                f" ({', '.join(balancers)}) and has been resumed",
                "Fix the errors above, then rerun the playbook",
            )
    finally:
        resumed = yield resume_pools(list(paused))
    yield unsilence_alerts([leader])
    if len(resumed) < len(paused):
        raise OperationError(
            f"{leader} was restarted, but not all pools were resumed", "Fix the errors above, then rerun the playbook"
        )
