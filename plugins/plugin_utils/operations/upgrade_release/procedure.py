# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of upgrade_release.yml. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure, Stage, Step, StepError, Values, VariableQuery
from ..rolling_steps import can_switch_over, move_valkey_primaries, stop_rebalance_timer, wait_for_host_services
from . import steps
from .planner import HostUpgradeState, find_upgrade_blockers, is_small_cluster, plan_host_order

TASKS = "_upgrade_release/tasks"


def run(context: Context) -> Procedure:
    """Upgrade all hosts but the primary, let the playbook switch over, then upgrade the former primary and pgBackRest."""
    _require_no_failed_hosts(context)
    target, members = context.options["upgrade_to"], context.list_group_hosts("postgresql")
    markers, results = (yield VariableQuery("__release_marker")), (yield steps.inspect_host(context.hosts))
    hosts = [_build_host_state(context, name, results[name], markers[name]) for name in context.hosts]
    if problems := find_upgrade_blockers(hosts, target, context.plan["releases"]):
        raise OperationError(f"Nothing was changed. {'. '.join(problems)}")
    leader = (yield VariableQuery("__preconditions"))[members[0]]["leader"] if members else ""
    order = plan_host_order(hosts, target, leader)
    pgbackrest_hosts = [name for name in context.hosts if name in (*members, *context.list_group_hosts("backup"))]
    if not context.plan["archiving"]:
        pgbackrest_hosts = []
    if order:
        yield OperatorMessage(
            f"Upgrading to Debian {target} in this order: {', '.join(host.name for host in order)}. During the upgrade, Patroni members"
            f" will run on two Debian releases. PostgreSQL stays at version {context.plan['platform']['postgresql']['version']}.",
            announces_change=True,
        )
        if is_small_cluster(hosts):
            yield OperatorMessage("With fewer than three hosts, the cluster is unavailable while a host is upgraded.")
        yield Step("Record the PostgreSQL version", context.hosts, task_file=f"{TASKS}/record_version.yml")
        yield steps.hold_pgbackrest(pgbackrest_hosts)
    else:
        yield OperatorMessage(f"All hosts already run Debian {target}.")

    primary = order.pop() if order and order[-1].name == leader else None
    for host in order:
        yield from _upgrade_host(context, host)
    context = yield Stage("primary", {"needs_switchover": bool(primary) and can_switch_over(context)})
    _require_no_failed_hosts(context)
    yield steps.rebuild_collated_indexes(members)
    if primary:
        yield from _upgrade_host(context, primary)
        if not can_switch_over(context):
            # Without a switchover, the primary has only now changed its libraries.
            yield steps.rebuild_collated_indexes(members)
    yield Step("Upgrade pgBackRest", pgbackrest_hosts, task_file=f"{TASKS}/upgrade_pgbackrest.yml")


def _require_no_failed_hosts(context: Context) -> None:
    """Ansible would continue without a host that has failed in an earlier play."""
    if context.failed_hosts:
        raise OperationError(
            f"The upgrade was aborted because a task failed on {', '.join(context.failed_hosts)}",
            "Fix the error above, then rerun upgrade_release.yml to resume",
        )


def _build_host_state(context: Context, name: str, result: Values, marker: Values) -> HostUpgradeState:
    return HostUpgradeState(
        name=name,
        groups=frozenset(group for group, members in context.groups.items() if name in members),
        release=result["os"]["codename"],
        is_interrupted=marker["stat"]["exists"],
        has_vip=context.plan["vip"] in result["addresses"],
        free_mib=result["filesystems"][0]["free_mib"],
        third_party_sources=tuple(result["foreign"]),
        running_jobs=tuple(job["text"] for job in result["work"]),
    )


def _upgrade_host(context: Context, host: HostUpgradeState) -> Procedure:
    if context.check_mode:
        return
    hosts = [host.name]
    try:
        yield stop_rebalance_timer(context.list_group_hosts("valkey"))
        if host.is_interrupted:
            # The host is already out of service. The others were healthy when it was stopped.
            yield steps.switch_package_sources(hosts)
        else:
            yield wait_for_host_services(hosts)
            yield steps.switch_package_sources(hosts)
            try:
                yield steps.download_packages(hosts)
            except StepError:
                yield steps.revert_package_sources(hosts)
                raise
            if "valkey" in host.groups:
                yield move_valkey_primaries(hosts)
        yield steps.stop_services(hosts, host.is_interrupted)
        variables = {"update_cache": host.is_interrupted}
        yield Step("Upgrade all packages", hosts, task_file=f"{TASKS}/upgrade_packages.yml", variables=variables)
        if context.options["upgrade_reboot"]:
            yield steps.reboot_host(hosts)
        yield steps.start_services(hosts)
        yield Step("Refresh the host facts", hosts, task_file=f"{TASKS}/refresh_facts.yml")
        yield wait_for_host_services(hosts)
        yield steps.finish_host_upgrade(hosts)
    except StepError as error:
        raise OperationError(
            f"Stopped at {host.name} because {error.reason}",
            "The remaining hosts were not upgraded. Repair this host, then rerun upgrade_release.yml to resume",
        ) from None
