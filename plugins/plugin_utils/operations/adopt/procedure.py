# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of adopt.yml. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure, Stage, StepError
from . import preconditions, steps


def run(context: Context) -> Procedure:
    """Prepare the server, let the playbook deploy a standby cluster, and cut over. A cluster with a primary is past that point."""
    preconditions.require_valid_request(context)
    (server,), members = context.groups["standalone"], context.groups["postgresql"]

    context = yield Stage("prepare")
    created = [name for name, result in (yield steps.detect_cluster(members)).items() if result["stdout"]]
    cluster = (yield steps.inspect_cluster(created)).get(members[0], {})
    is_promoted, port = any(member["role"] == "leader" for member in cluster.get("members", ())), None
    if is_promoted:
        state = (yield steps.inspect_server([server], context.plan))[server]
        preconditions.require_completed_cutover(context.plan["name"], server, state)
    else:
        port = yield from _prepare_server(context, server)

    yield Stage("cutover", {"needs_cutover": not (is_promoted or context.check_mode), "port": port})
    if context.check_mode:
        return
    report = (
        "Nothing to do: the cluster is already promoted." if is_promoted else (yield from _cut_over(context, server))
    )

    yield Stage("report")
    yield OperatorMessage(report)


def _prepare_server(context: Context, server: str) -> Procedure:
    """Let the members replicate from the server, and return its port."""
    (glibc,) = (yield steps.read_glibc_version(context.hosts[:1])).values()
    state = (yield steps.check_server([server], context.plan, glibc["stdout"].split()[-1]))[server]
    if "settings" in state:
        yield OperatorMessage({"Settings to add to the inventory": state["settings"]})
    yield steps.issue_certificate([server])
    yield steps.allow_replication([server], context.plan)
    return state["port"]


def _cut_over(context: Context, server: str) -> Procedure:
    """Stop the server, promote the cluster, and return the report."""
    (cluster,) = (yield steps.inspect_cluster(context.hosts[:1], expect={"leader": True})).values()
    position = (yield steps.stop_server([server], context.plan))[server]["position"]
    try:
        (promotion,) = (yield steps.promote_after_replay([cluster["leader"]], position)).values()
    except StepError as error:
        raise OperationError(
            f"The cutover to the new cluster failed: {error.errors[cluster['leader']].removesuffix('.')}",
            "It may have been promoted, so the standalone server stays down. Rerun the playbook",
        ) from None
    if "problem" in promotion:
        yield steps.restart_server([server], context.plan)
        raise OperationError(
            f"The cutover to the new cluster failed: {promotion['problem'].removesuffix('.')}",
            "The standalone server is running again, unchanged",
        )
    return (
        f"The cluster took over at LSN {position}. The old server is stopped and disabled; its data and configuration are"
        " unchanged. Point applications at PgBouncer, then remove the host from the standalone group."
    )
