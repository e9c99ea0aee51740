# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of upgrade_postgresql.yml. No I/O.

The pools stay paused from the old version's last checkpoint until the new version accepts writes, and any failure in between triggers a
rollback. Each load balancer resumes its pools by itself if the playbook is killed, and the new version rejects clients until it is opened.
"""

from __future__ import annotations

from dataclasses import replace

from ....module_utils.errors import OperationError
from ....module_utils.postgresql_upgrade import stages
from .. import primary_restart
from ..framework import Context, OperatorMessage, Procedure, Stage, StepError, Values, VariableQuery, join_sentences
from ..shared_steps import query_patroni
from . import preconditions, steps
from .state import ObservedUpgrade, UpgradeProgress
from .steps import COPY_MODULE, run_upgrade_module

SKIP_REPLICA_WAIT = "add -e upgrade_skip_replica_wait=true to let the primary accept writes before a replica is ready"


def run(context: Context) -> Procedure:
    """Find out how far an earlier run got, then perform the requested action."""
    preconditions.require_valid_options(context)
    members, action = list(context.groups["postgresql"]), context.options["upgrade_action"]
    results = yield steps.inspect_progress("Determine the current upgrade stage", members)
    progress = UpgradeProgress.from_results(results)
    if action != "rollback":
        preconditions.require_no_interrupted_rollback(progress)
    recorded = progress.find_recorded_versions(action)
    yield steps.include_upgrade_tasks(
        "Locate the old and new installations", members, "locate_installations", **recorded
    )
    installations = yield VariableQuery("__upgrade_installations")
    upgrade = ObservedUpgrade(
        context.options, members, context.list_group_hosts("balancer"), progress, installations, {}
    )

    if action == "cleanup":
        # A rerun would take a member that has deleted its record for one that still needs the upgrade.
        for record in progress.records.values():
            stages.require_upgrade_finished(record)
        if progress.reverse_slots:
            yield from _stop_reverse_replication((yield from _find_primary(upgrade)))
        with_record = [name for name in members if progress.records[name]]
        yield run_upgrade_module("Delete the old data", with_record, upgrade, "cleanup")
    elif action == "rehearse":
        yield from _rehearse_upgrade(context, upgrade)
    elif action == "rollback":
        yield from _roll_back_on_request(context, (yield from _find_primary(upgrade)))
    elif upgrade.old_version == upgrade.new_version:
        yield OperatorMessage(
            f"The cluster {context.plan['name']} is already running PostgreSQL {upgrade.old_version}. Nothing to upgrade."
            " To choose a newer version, set cluster_postgresql_version."
        )
    else:
        preconditions.require_separate_data_directories(upgrade)
        yield from _upgrade_cluster(context, upgrade)


def _find_primary(upgrade: ObservedUpgrade) -> Procedure:
    (answer,) = (yield query_patroni("Find the primary", upgrade.members[:1])).values()
    return replace(upgrade, patroni=answer["result"])


def _install_new_version(upgrade: ObservedUpgrade, hosts: list[str]) -> Procedure:
    name = "Install the new version alongside the old one"
    yield steps.include_upgrade_tasks(name, hosts, "install_packages", version=upgrade.new_version)


def _rehearse_upgrade(context: Context, upgrade: ObservedUpgrade) -> Procedure:
    backups, installation = context.list_group_hosts("backup"), upgrade.installations[upgrade.members[0]]["new"]
    yield from _install_new_version(upgrade, backups)
    for result in (yield steps.rehearse_upgrade([] if context.check_mode else backups[:1], installation)).values():
        yield OperatorMessage(
            f"The test upgrade of backup {result['backup']} to PostgreSQL {upgrade.new_version} succeeded. Clients will be paused for"
            f" about {round(result['seconds']['stop'])} s, including {round(result['seconds']['sort'])} s to rebuild"
            f" {result['indexes']} indexes."
        )


def _upgrade_cluster(context: Context, upgrade: ObservedUpgrade) -> Procedure:
    """Build the logical copy if the method needs one and, unless only that was requested, move the clients to the new version."""
    # After an interruption clients may be without a server, so nothing is validated again.
    if not upgrade.is_resumed:
        # The backup host needs the same PostgreSQL version as the cluster to restore and verify backups.
        hosts = list(dict.fromkeys([*upgrade.members, *context.list_group_hosts("backup")]))
        yield from _install_new_version(upgrade, hosts)
    upgrade = yield from _find_primary(upgrade)
    is_logical, plan = upgrade.requested_method == stages.LOGICAL, dict[str, object]()
    if not upgrade.is_resumed:
        is_logical, plan = yield from _plan_upgrade(context, upgrade)

    # An interrupted run may have paused Patroni itself. A logical copy can also wait in this stage for days.
    is_prepared = any(record.get("reached") == stages.PREPARED for record in upgrade.progress.records.values())
    checks_preconditions = not (upgrade.is_resumed or (is_prepared and upgrade.patroni.get("paused")))
    context = yield Stage("change_version", {"checks_preconditions": checks_preconditions})
    if context.check_mode:
        return
    if is_logical and not upgrade.is_resumed:
        yield from _build_logical_copy(context, upgrade, plan)
    if upgrade.action == "copy":
        return
    # The primary can record that the upgrade is done before the replicas do.
    if not (upgrade.is_resumed and upgrade.progress.has_allowed_writes):
        yield from _cut_over_to_copy(upgrade) if is_logical else _upgrade_in_place(upgrade, plan)
    # These replicas are started separately because any that lagged must be recloned, which can take a long time.
    yield run_upgrade_module(
        "Start the other replicas with the upgraded data", upgrade.members, upgrade, "start", lead=False
    )
    yield steps.start_members("Wait for all replicas to start streaming", upgrade.members)
    if upgrade.options["upgrade_reverse"] or upgrade.progress.reverse_hosts:
        yield from _start_reverse_replication(upgrade)

    context = yield Stage("finish", {"version": upgrade.new_version, "reconfigures_backups": True})
    # The new version needs statistics even if the backup has failed.
    analyzed = [name for name in context.hosts if name == upgrade.primary and not is_logical]
    name = "Collect the statistics that pg_upgrade does not transfer"
    extensions = (
        (yield run_upgrade_module(name, analyzed, upgrade, "statistics")).get(upgrade.primary, {}).get("extensions")
    )
    _require_no_failed_hosts(context)
    yield run_upgrade_module("Record that the upgrade is complete", upgrade.members, upgrade, "done")
    old_data_dir = upgrade.installations[upgrade.primary or upgrade.members[0]]["old"]["data_dir"]
    yield OperatorMessage(
        join_sentences(
            f"The cluster {context.plan['name']} is now running PostgreSQL {upgrade.new_version}. The old data is kept in"
            f" {old_data_dir} on each host until you delete it (-e upgrade_action=cleanup).",
            extensions and f"Run ALTER EXTENSION NAME UPDATE for these outdated extensions: {extensions}",
        )
    )


def _start_reverse_replication(upgrade: ObservedUpgrade) -> Procedure:
    progress = UpgradeProgress.from_results(
        (yield steps.inspect_progress("Inspect the upgrade state", upgrade.members))
    )
    if not (hosts := progress.reverse_hosts):
        yield OperatorMessage(
            "Changes are not replicated back, because the cutover ran without upgrade_reverse or there are no tables."
        )
        return
    yield from _mark_other_data_as_outdated(upgrade, progress)
    (result,) = (
        yield steps.run_with_reverse_address("Replicate changes back to the old version", hosts, upgrade, "reverse")
    ).values()
    if problem := result.get("problem"):
        yield OperatorMessage(
            f"WARNING: Changes are not replicated back. {problem.removesuffix('.')}. The slots keep WAL until a rollback, which tries"
            " again, or until the cleanup."
        )
    else:
        yield steps.manage_reverse_slots(
            "Copy the slots to the replicas", upgrade.members, progress.reverse_slots, "present"
        )


def _mark_other_data_as_outdated(upgrade: ObservedUpgrade, progress: UpgradeProgress) -> Procedure:
    """Return the progress afterward."""
    others = [name for name in upgrade.members if name not in progress.reverse_hosts]
    name, plan = "Record that the replicas' old data is outdated", {"slots": progress.reverse_slots}
    results = yield run_upgrade_module(name, others, upgrade, "outdate", COPY_MODULE, plan=plan)
    return UpgradeProgress({**progress.records, **UpgradeProgress.from_results(results).records})


def _stop_reverse_replication(upgrade: ObservedUpgrade) -> Procedure:
    # Its subscriptions would reconnect to the slots at once.
    yield run_upgrade_module("Stop the old version", upgrade.progress.reverse_hosts, upgrade, "stop_old", COPY_MODULE)
    yield steps.manage_reverse_slots("Drop the slots", upgrade.members, upgrade.progress.reverse_slots, "absent")
    yield steps.disable_logical_replication([upgrade.patroni_leader], upgrade, "unpublish")


def _end_reverse_replication(upgrade: ObservedUpgrade, progress: UpgradeProgress) -> Procedure:
    """Bring all writes back unless their loss is accepted, and release the old data to Patroni. Return the progress afterward."""
    hosts, accepts_loss = progress.reverse_hosts, stages.ACCEPT_LOST_WRITES in upgrade.options["upgrade_accept"]
    if progress.is_drained and not accepts_loss:
        preconditions.require_no_writes_since_drain(progress, upgrade.patroni_leader)
    if hosts:
        progress = yield from _mark_other_data_as_outdated(upgrade, progress)
        if not (accepts_loss or progress.is_drained):
            yield from _return_writes(upgrade, progress)
        yield run_upgrade_module("Stop replicating to the old version", hosts, upgrade, "detach", COPY_MODULE)
    return progress


def _return_writes(upgrade: ObservedUpgrade, progress: UpgradeProgress) -> Procedure:
    """Stop the new version once the old one has all of its writes. Until then, a failure leaves the new version in service."""
    hosts = progress.reverse_hosts
    if [upgrade.patroni_leader] != hosts:
        raise OperationError(
            f"Nothing was changed. The old data is on {hosts[0]}, which is not the primary",
            f"Run switchover.yml with switchover_candidate={hosts[0]}, then rerun this playbook",
        )
    try:
        yield steps.run_with_reverse_address("Compare the data in the new and old clusters", hosts, upgrade, "compare")
        yield steps.suppress_alerts(upgrade.members)
        yield steps.pause_patroni(hosts)
        yield run_upgrade_module("Block the clients and return the last changes", hosts, upgrade, "drain", COPY_MODULE)
    except OperationError:
        results = yield steps.inspect_progress("Inspect the upgrade state", hosts, defers_errors=True)
        yield steps.resume_patroni([name for name, result in results.items() if not result["state"].get("drained")])
        raise


def _require_no_failed_hosts(context: Context) -> None:
    """Keep the other hosts from recording the operation as complete without its backup."""
    if context.failed_hosts:
        raise OperationError(
            f"The operation is unfinished because it failed on {', '.join(context.failed_hosts)}",
            "Fix the error above, then rerun the playbook",
        )


def _plan_upgrade(context: Context, upgrade: ObservedUpgrade) -> Procedure:
    """Report all blockers before any service is stopped. Return whether the upgrade is logical, and the primary's plan."""
    members, requested = upgrade.members, upgrade.requested_method
    rehearsers = context.list_group_hosts("backup")[:1] if upgrade.action == "upgrade" else []
    rehearsals = yield steps.inspect_rehearsal(rehearsers, upgrade.installations[members[0]]["new"])
    # This run holds the run lock, so no other playbook can still need its pause.
    name = "Resume pools paused by an interrupted run"
    yield steps.change_pool_state(name, upgrade.balancers, "resumed", keep_manual_pause=True)
    expect = {"members": members, "maximum_lag": upgrade.options["upgrade_maximum_lag"]}
    (health,) = (yield query_patroni("Check replication health", members[:1], expect=expect)).values()
    problems = preconditions.list_host_problems((yield steps.preview_pool_pause(upgrade.balancers)), "errors")
    problems += [] if health["answered_by"] else health["errors"]

    name = "Check the prerequisites for an in-place upgrade"
    plans = yield run_upgrade_module(name, [] if requested == stages.LOGICAL else members, upgrade, "plan")
    in_place_problems = preconditions.list_host_problems(plans)
    is_logical = requested == stages.LOGICAL or (requested == "auto" and bool(in_place_problems))
    if is_logical:
        name = "Check the prerequisites for upgrading with logical replication"
        plans = yield run_upgrade_module(name, members, upgrade, "plan", COPY_MODULE)
    if method_problems := preconditions.list_host_problems(plans):
        # If neither method is possible, report the reasons for both.
        problems += dict.fromkeys([*in_place_problems, *method_problems])
    # A logical copy needs no separate rehearsal.
    unrehearsed = (
        "" if is_logical else preconditions.find_rehearsal_problem(rehearsals, upgrade.options["upgrade_accept"])
    )
    if unrehearsed and not context.check_mode:
        problems.append(unrehearsed)
    if problems or not upgrade.primary:
        raise OperationError(f"No services were stopped. {'; '.join(problems) or 'Patroni has no leader'}.")

    plan = plans[upgrade.primary]["plan"]
    yield OperatorMessage(
        join_sentences(
            preconditions.describe_logical_plan(upgrade, plan, in_place_problems)
            if is_logical
            else preconditions.describe_in_place_plan(upgrade, plan, unrehearsed),
            not upgrade.balancers and "The balancer group is empty, so client connections will be dropped.",
        )
    )
    return is_logical, plan


def _build_logical_copy(context: Context, upgrade: ObservedUpgrade, plan: Values) -> Procedure:
    """Replicate the cluster to the new version while it stays online. The modules skip the work that is done."""
    primary = [upgrade.primary]
    yield steps.enable_logical_replication(primary)
    if plan.get("restarts"):
        (cluster,) = (yield steps.wait_for_pending_restart(upgrade.members[:1], upgrade.primary)).values()
        yield from primary_restart.restart_if_pending(context, cluster, "upgrade")
    yield steps.stage_new_patroni_config(upgrade)
    name = "Initialize the new cluster on the primary host"
    (created,) = (yield run_upgrade_module(name, primary, upgrade, "make", COPY_MODULE, plan=plan)).values()
    create_standbys = steps.create_standbys(upgrade.replicas, upgrade, plan, created["state"]["system"])
    yield create_standbys
    yield run_upgrade_module("Copy roles, schemas and rows", primary, upgrade, "copy", COPY_MODULE)
    # The initial copy can take a long time. A standby that has fallen behind the retained WAL is rebuilt.
    yield replace(create_standbys, name="Ensure that each standby is streaming")
    if upgrade.action == "copy":
        yield OperatorMessage(
            f"The new PostgreSQL {upgrade.new_version} cluster has finished its initial sync and is replicating changes. To cut over,"
            " rerun the playbook without upgrade_action. To discard the new cluster, use upgrade_action=rollback."
        )
    else:
        name, seconds = "Compare the data in the old and new clusters", upgrade.options["upgrade_compare_seconds"]
        if upgrade.options["upgrade_reverse"]:
            yield steps.run_with_reverse_address(name, primary, upgrade, "verify", compare_seconds=seconds)
        else:
            yield run_upgrade_module(name, primary, upgrade, "verify", COPY_MODULE, compare_seconds=seconds)


def _cut_over_to_copy(upgrade: ObservedUpgrade) -> Procedure:
    armed: Values = {}
    try:
        yield steps.suppress_alerts(upgrade.members)
        yield (
            steps.resume_earlier_pause(upgrade.balancers)
            if upgrade.is_resumed
            else steps.pause_patroni(upgrade.members)
        )
        armed = yield steps.start_pool_resume_timers(upgrade.balancers)
        _require_all_balancers(upgrade, armed)
        switched = (yield steps.switch_to_copy(upgrade.members, upgrade)).get(upgrade.primary, {})
        position = switched.get("state", {}).get("position", "")
        yield run_upgrade_module(
            "Stop the old version on the replicas", upgrade.replicas, upgrade, "stop", position=position
        )
        # If Patroni did not detect the standby in time, clients are still waiting for this replica.
        yield run_upgrade_module("Start the first replica on the new version", upgrade.replicas[:1], upgrade, "start")
        name = "Allow client connections once a replica is streaming"
        yield run_upgrade_module(name, [upgrade.primary], upgrade, "open", wait_timeout=60)
    except OperationError as error:
        yield from _roll_back_after_error(
            upgrade, error, f"the cluster is still running PostgreSQL {upgrade.old_version}", may_be_open=True
        )
    finally:
        yield steps.resume_pools(list(armed))
    if switched.get("opened"):
        yield OperatorMessage(f"Clients were paused for {switched['seconds']} seconds.")


def _upgrade_in_place(upgrade: ObservedUpgrade, plan: Values) -> Procedure:
    paused: Values = {}
    may_be_open = False
    try:
        yield (
            steps.resume_earlier_pause(upgrade.balancers)
            if upgrade.is_resumed
            else steps.stage_new_patroni_config(upgrade)
        )
        yield steps.initialize_new_cluster(upgrade.members, upgrade, plan)
        yield steps.suppress_alerts(upgrade.members)
        yield steps.pause_patroni([] if upgrade.is_resumed else upgrade.members)
        paused = yield primary_restart.pause_pools(upgrade.balancers, "upgrade")
        _require_all_balancers(upgrade, paused)
        first_replica = yield from _upgrade_data_directories(upgrade)
        may_be_open = True
        yield steps.start_replica_and_allow_clients([upgrade.primary, *first_replica], upgrade)
    except OperationError as error:
        yield from _roll_back_after_error(
            upgrade, error, f"PostgreSQL {upgrade.old_version} is running again", may_be_open
        )
    finally:
        yield steps.resume_pools(list(paused))


def _require_all_balancers(upgrade: ObservedUpgrade, results: Values) -> None:
    if missing := [name for name in upgrade.balancers if name not in results]:
        raise OperationError(f"The pools on {', '.join(missing)} cannot be paused")


def _upgrade_data_directories(upgrade: ObservedUpgrade) -> Procedure:
    """Stop the old version, run pg_upgrade and start the new primary. Return the replica to start first in a list, if there is one."""
    primary = upgrade.primary
    (stopped,) = (yield run_upgrade_module("Stop the primary", [primary], upgrade, "stop")).values()
    results = yield steps.run_pg_upgrade(upgrade.members, upgrade, stopped["state"].get("position", ""))
    if problem := results[primary].get("problem"):
        raise OperationError(f"pg_upgrade: {problem}")
    # Until the new version starts, the primary's old data is intact and can serve again.
    if upgrade.is_replica_required and not UpgradeProgress.from_results(results).list_caught_up_replicas(primary):
        raise OperationError(
            "No replica had received all WAL when the primary stopped, so every replica would have to be recloned",
            f"Rerun the playbook when replication lag is lower, or {SKIP_REPLICA_WAIT}",
        )
    yield run_upgrade_module("Start the new primary for replication only", [primary], upgrade, "start")
    hosts = upgrade.members if upgrade.replicas else []
    yield steps.include_upgrade_tasks(
        "Pass the primary's catalogs to the replicas", hosts, "read_catalogs", primary=primary
    )
    results = yield steps.link_replicas_and_reindex(upgrade.members, upgrade)
    first_replica = UpgradeProgress.from_results(results).list_caught_up_replicas(primary)[:1]
    if upgrade.is_replica_required and not first_replica:
        raise OperationError(
            "All replicas must be recloned because their data files differ from those on the primary",
            f"Rerun the playbook, or {SKIP_REPLICA_WAIT}",
        )
    # With a single fork, the primary would block waiting for a replica that has not been started.
    if (yield VariableQuery("ansible_forks"))[primary] == 1:
        yield run_upgrade_module("Start the first replica early", first_replica, upgrade, "start")
    return first_replica


def _roll_back_after_error(
    upgrade: ObservedUpgrade, error: OperationError, outcome: str, may_be_open: bool
) -> Procedure:
    """Roll back on the members that respond, then raise OperationError. With may_be_open, the primary may have allowed clients."""
    if not isinstance(error, StepError):
        yield OperatorMessage(f"{str(error).removesuffix('.')}.")
    results = yield steps.inspect_progress("Inspect the upgrade state", upgrade.members, defers_errors=True)
    progress = UpgradeProgress.from_results(results)
    if not results or (may_be_open and progress.has_stopped_old_version and upgrade.primary not in results):
        raise OperationError(
            f"The upgrade was not rolled back because {upgrade.primary} is unreachable and may have accepted writes",
            "Rerun the playbook when the host is reachable",
        )
    yield from _roll_back(upgrade, progress)
    raise OperationError(f"Nothing was upgraded, and {outcome}", "Fix the error above, then rerun the playbook")


def _roll_back_on_request(context: Context, upgrade: ObservedUpgrade) -> Procedure:
    members, before = upgrade.members, upgrade.progress
    if not (before.is_logical or any(map(stages.has_upgrade_record, before.records.values()))):
        raise OperationError(f"No upgrade is in progress on {', '.join(members)}. Nothing was changed")
    if context.check_mode:
        return
    yield Stage("change_version")
    results = yield steps.inspect_progress("Inspect the upgrade state", members)
    progress = UpgradeProgress.from_results(results)
    if progress.has_allowed_writes and (progress.reverse_hosts or progress.is_drained):
        progress = yield from _end_reverse_replication(upgrade, progress)
        accepted = [*upgrade.options["upgrade_accept"], stages.ACCEPT_LOST_WRITES]
        upgrade = replace(upgrade, options={**upgrade.options, "upgrade_accept": accepted})
    yield from _roll_back(upgrade, progress)
    if upgrade.is_late_rollback:
        name = "Discard the server parameters that PgBouncer has cached"
        yield steps.change_pool_state(name, upgrade.balancers, "reconnected", renew=True)
    if not before.is_logical:
        return
    # Removing a copy affects only the Patroni configuration. A version change also affects the backup configuration.
    variables = {"version": upgrade.old_version, "reconfigures_backups": before.has_stopped_old_version}
    _require_no_failed_hosts((yield Stage("finish", variables)))
    # The record is kept until the hosts and the stanza have the old version again, so that a rerun can complete that.
    if upgrade.is_late_rollback:
        yield run_upgrade_module("Record that the rollback is complete", members, upgrade, "forget")


def _roll_back(upgrade: ObservedUpgrade, progress: UpgradeProgress) -> Procedure:
    """Return to the old version from any stage before clients have written, or from a logical upgrade until its cleanup."""
    members, restarts = list(progress.records), progress.has_stopped_old_version
    leader = progress.choose_rollback_leader(upgrade.primary, upgrade.patroni_leader)
    preconditions.require_safe_rollback(progress, leader, upgrade.options["upgrade_accept"])
    if restarts:
        yield from _restart_old_version(upgrade, progress, leader)
    else:
        yield steps.resume_patroni(members)
    # After a failed cutover, an unmodified copy is kept for the next attempt, unless Patroni may have to replace its source.
    if progress.is_logical and not restarts and upgrade.action != "rollback" and upgrade.primary in members:
        return
    if progress.is_logical:
        source = leader if restarts else upgrade.primary
        yield steps.disable_logical_replication([name for name in members if name == source], upgrade)
    if not upgrade.is_late_rollback:
        yield run_upgrade_module("Clear the upgrade state", members, upgrade, "forget")


def _restart_old_version(upgrade: ObservedUpgrade, progress: UpgradeProgress, leader: str) -> Procedure:
    members, last = list(progress.records), upgrade.patroni_leader or upgrade.primary
    to_restore = [name for name in members if name not in progress.find_rolled_back_members()]
    yield steps.suppress_alerts(members)
    # The primary stops last. A replica that took over would accept writes, which the rollback would discard.
    yield steps.stop_members("Stop the replicas", [name for name in to_restore if name != last])
    yield steps.stop_members("Stop the primary", [name for name in to_restore if name == last])
    # A completed upgrade has deleted the old configuration.
    finished = [name for name in members if stages.has_reached_stage(progress.records[name], stages.DONE)]
    name = "Write the Patroni configuration for the old version"
    yield steps.include_upgrade_tasks(
        name, finished, "write_patroni_config", version=upgrade.old_version, file="config.before.yml"
    )
    yield steps.restore_old_data(to_restore, upgrade, leader)
    yield steps.start_members("Start the leader", [leader])
    yield steps.set_current_passwords([leader] if upgrade.is_late_rollback else [])
    yield steps.start_members("Start the replicas", [name for name in members if name != leader])
