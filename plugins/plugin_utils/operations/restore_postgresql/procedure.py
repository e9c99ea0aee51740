# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of restore_postgresql.yml. No I/O.

One host, the restore host, is restored and verified while it accepts no clients and archives nothing. Until Patroni starts PostgreSQL
there, the replicas and the archive are untouched, which is why a rollback is possible up to that point and not after it.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Generator, Sequence
from dataclasses import asdict, replace
from typing import Any

from ....module_utils.errors import OperationError
from ....module_utils.pgbackrest import restore_state
from ....module_utils.pgbackrest.clone import CloneOptions
from ....module_utils.pgbackrest.restore_state import MemberFacts, RestoreState
from ..framework import Context, JsonArgument, OperatorMessage, Procedure, Request, Stage, Step, Values
from ..shared_steps import apply_roles
from . import planner, preconditions, steps
from .planner import RestoreAssignments

TASKS = "_restore_postgresql/tasks"
TIMELINE_NOTE = "The timeline advances twice: when the recovery ends, and when Patroni promotes the restored server."
CACHE_WARNING = (
    "Valkey was not changed, so its data is newer than the restored database. If you use Valkey as a cache, flush it. Otherwise, restore"
    " an earlier backup with restore_valkey.yml. To flush Valkey automatically during future restores, set restore_flush_valkey=true."
)


def run(context: Context) -> Procedure:
    """Restore, roll back or clean up, depending on restore_action."""
    options, action = context.options, context.options["restore_action"]
    work = yield from restore_cluster(context, options["restore_unfinished"])
    recovery_point = yield from wait_for_members(context, work)
    context = yield Stage("finish")
    yield steps.mark_restore_finished(work.to_finish, {"restore": asdict(work.state)})
    if action == "cleanup":
        yield steps.delete_preserved_data(context.hosts, {})
    for name in context.plan["down"]["postgresql"] if action == "restore" else ():
        yield OperatorMessage(
            f"{name} still has the old data. Run site.yml to reclone the member as soon as the host is back online."
        )
    if context.check_mode:
        confirmation = f"-e confirm_restore={context.plan['name']}"
        yield OperatorMessage(
            f"This was a preview, and no data was changed. To apply the plan, replace --check with {confirmation}."
        )
    elif action == "restore":
        if options["restore_type"] != "latest" and context.groups.get("valkey") and not options["restore_flush_valkey"]:
            yield OperatorMessage(CACHE_WARNING)
        if recovery_point:
            resumed = f"This run restored no data. It finished the earlier restore {work.state.id}"
            summary = (
                f"{'PostgreSQL was restored' if work.to_restore else resumed} to {recovery_point}. {TIMELINE_NOTE} After you have"
                " verified the data, rerun the playbook with -e restore_action=cleanup to delete any previous data directories."
            )
            yield OperatorMessage(summary, summary=summary)


def restore_cluster(
    context: Context, choice: str, clone: CloneOptions | None = None, prepare: Callable[[str], Step] | None = None
) -> Generator[Request, Any, RestoreAssignments]:
    """Replace the data, start the primary and its archiving, and return the work while the replicas are still being copied.

    choice is the value of restore_unfinished. prepare returns a step for the host that is about to read the backups.
    """
    options, members = context.options, context.list_play_hosts("postgresql")
    absent = [name for name in context.groups["postgresql"] if name not in members]
    is_restore = options["restore_action"] == "restore"
    flushes_cache = is_restore and options["restore_flush_valkey"]
    preconditions.raise_if_problems(
        preconditions.find_restore_blockers(context, is_clone=bool(clone)), "Nothing was changed."
    )
    if flushes_cache:
        yield Step("Check that the cache can be flushed", members, task_file=f"{TASKS}/check_cache.yml")

    restore: dict[str, Any] = {"clone": JsonArgument(asdict(clone))} if clone else {}
    facts = [result["host"] for result in (yield steps.inspect_members(members, restore)).values()]
    hosts = [restore_state.parse_member_facts(one) for one in facts]
    work = _plan_requested_action(
        context, hosts, steps.build_recovery_target(options) | (clone.restore_request_fields if clone else {}), choice
    )
    restore_host = work.state.host if is_restore else ""
    if prepare and work.to_restore:
        yield prepare(restore_host)
    # If possible, check etcd from another host while the restore host reads the repositories.
    dcs_client = min((host.name for host in hosts if host.configured), key=work.state.host.__eq__, default="")
    planners = [name for name in members if name in (dcs_client, restore_host)]
    restore["restore"] = asdict(work.state)
    results = yield steps.choose_backup(planners, restore, dcs_client, restore_host, hosts=facts, absent=absent)
    if chosen := results.get(restore_host):
        if "problem" in chosen:
            raise OperationError(chosen["problem"], "Nothing was changed")
        work = replace(work, state=replace(work.state, plan=chosen["plan"]))
        restore["restore"] = asdict(work.state)
        yield OperatorMessage(_describe_restore_plan(work))

    yield steps.check_disk_space(work.to_record, restore)
    yield steps.stop_replicas(work.disrupted_hosts, restore, work)
    # The replicas have stopped, so this causes no failover.
    yield steps.stop_primary([name for name in work.primaries_to_stop if name not in work.to_restore], restore)
    if context.check_mode:
        return work
    yield apply_roles("Configure Patroni on new hosts", work.to_configure, "patroni/configure", reloads=False)
    repositories = context.plan["pgbackrest"]["repositories"]
    parallel = planner.list_parallel_replicas(work, hosts, options["restore_parallel_replicas"], repositories)
    yield steps.start_replica_copies(parallel, restore)
    yield steps.restore_backup(work.to_restore, restore, work)
    yield steps.roll_back_restore(work.to_roll_back, restore)
    if flushes_cache:
        # The database is offline at this point, so clients cannot repopulate the cache with pre-restore data.
        yield Step("Flush the cache", work.to_restore, task_file=f"{TASKS}/flush_cache.yml")
    yield steps.start_primary(work.primary_to_start, work)
    yield steps.record_absent_members(members[:1] if is_restore and absent else [], {**restore, "absent": absent})
    yield steps.move_data_dir_aside(work.to_set_aside, restore)
    # A replica that replays the archive must find the primary's timeline there, or it would follow the previous one too far.
    copying = {*parallel, *(host.name for host in hosts if host.state.id == work.state.id and host.state.copied_backup)}
    yield steps.start_replicas([name for name in work.replicas_to_start if name not in copying])
    # Until every repository has the stanza, the primary keeps all of its WAL.
    if is_restore and work.primary_to_start and context.plan["archiving"]:
        archivers = dict.fromkeys([*context.list_play_hosts("backup"), *work.primary_to_start])
        # A refresh can give a clone its first repository. Archiving then works only once the inventory's settings are applied.
        tasks = "pgbackrest/create_stanza" if clone else "pgbackrest/stanza"
        yield apply_roles("Start archiving WAL", list(archivers), tasks)
    yield steps.start_replicas([name for name in work.replicas_to_start if name in copying])
    return work


def wait_for_members(context: Context, work: RestoreAssignments) -> Generator[Request, Any, str]:
    """Wait for the replicas that restore_cluster has started. Return the recovery point, if the restore host is running."""
    if context.check_mode:
        return ""
    yield steps.wait_for_replicas(work.replicas_to_start)
    members = context.list_play_hosts("postgresql") if context.options["restore_action"] == "restore" else []
    results = yield steps.record_members_running(members, {"restore": asdict(work.state)})
    return results.get(work.state.host, {}).get("recovery_point", "")


def _plan_requested_action(
    context: Context, hosts: Sequence[MemberFacts], request: Values, choice: str
) -> RestoreAssignments:
    action = context.options["restore_action"]
    new_id = f"{datetime.datetime.fromtimestamp(context.start_time, datetime.UTC):%Y%m%dT%H%M%SZ}"
    try:
        if action == "restore":
            return planner.plan_restore(
                hosts, request, delta=context.options["restore_delta"], new_id=new_id, choice=choice
            )
        if action == "rollback":
            return planner.plan_rollback(hosts)
        restore_state.require_no_unfinished_restore(hosts)
    except OperationError as error:
        raise OperationError(str(error), "Nothing was changed") from None
    return RestoreAssignments(RestoreState())


def _describe_restore_plan(work: RestoreAssignments) -> str:
    state = work.state
    if not work.to_restore:
        return (
            f"Finishing restore {state.id}. The cluster is already accepting connections, and no data will be restored."
        )
    kept = f"Any existing data will be preserved as *.before-{state.id}."
    return (
        f"Restoring {state.host} to {restore_state.describe_recovery_target(state.request)} from backup {state.plan['backup']} on timeline"
        f" {state.plan['timeline']}. The other hosts will then follow this host."
        f" {'This restore cannot be rolled back.' if state.delta else kept}"
    )
