# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What prevents an upgrade or a rollback, and the plan that is shown otherwise. No I/O."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from ....module_utils.errors import OperationError
from ....module_utils.formatting import format_size
from ....module_utils.postgresql_upgrade import stages
from ....module_utils.postgresql_upgrade.logical.prerequisites import REVERSE_EFFECTS
from ..framework import Context, Values, join_sentences
from .state import ObservedUpgrade, UpgradeProgress

NOT_INSTALLED = "The new version is not installed yet. Without --check, the playbook installs and validates it before stopping services."
FINISH_UPGRADE = "Rerun upgrade_postgresql.yml without upgrade_action to complete the upgrade"


def require_valid_options(context: Context) -> None:
    """Raise OperationError unless the options suit each other and the inventory, and the operator has confirmed the upgrade."""
    options, name, declared = context.options, context.plan["name"], context.plan["postgresql_version"]
    action, method, version = options["upgrade_action"], options["upgrade_method"], options["upgrade_version"]
    if context.plan["patroni"]["standby_cluster"]:
        raise OperationError(
            "Nothing was changed. A standby cluster (patroni_standby_cluster) cannot be upgraded",
            "Upgrade the primary site, then recreate the standby",
        )
    if version and int(declared or 0) not in (0, version):
        raise OperationError(
            f"Nothing was changed. upgrade_version is {version}, but cluster_postgresql_version is {declared}",
            "Set cluster_postgresql_version to the new version, or leave it empty",
        )
    if (action, method) in (("rehearse", stages.LOGICAL), ("copy", stages.IN_PLACE)):
        raise OperationError(
            f"Nothing was changed. upgrade_action={action} cannot be combined with upgrade_method={method}",
            "Rerun the playbook without upgrade_method",
        )
    if options["upgrade_reverse"] and method == stages.IN_PLACE:
        raise OperationError(
            "Nothing was changed. upgrade_reverse requires a logical upgrade",
            "Rerun the playbook without upgrade_method",
        )
    if not (options["confirm_upgrade"] == name or context.check_mode or action == "rehearse"):
        raise OperationError(
            f"Nothing was changed. This playbook briefly stops PostgreSQL in the cluster '{name}' and modifies its data",
            f"To continue, rerun it with -e confirm_upgrade={name} (the current value is '{options['confirm_upgrade']}')",
        )


def require_no_interrupted_rollback(progress: UpgradeProgress) -> None:
    """Raise OperationError if the old data is the only data, which a cleanup would delete."""
    if progress.has_unfinished_rollback or any(record.get("returning") for record in progress.records.values()):
        raise OperationError(
            "Nothing was changed. A rollback was interrupted",
            "Complete it with -e upgrade_action=rollback and the same upgrade_accept",
        )


def require_separate_data_directories(upgrade: ObservedUpgrade) -> None:
    """Raise OperationError if both versions have the same data directory on any member."""
    for installations in upgrade.installations.values():
        if (data_dir := installations["old"]["data_dir"]) == installations["new"]["data_dir"]:
            raise OperationError(
                f"Nothing was changed. patroni_data_dir is {data_dir} for both versions",
                "Use {{ cluster_platform.postgresql.version }} in the path so that each version has a separate directory",
            )


def require_safe_rollback(progress: UpgradeProgress, leader: str, accepted: Sequence[str]) -> None:
    """Raise OperationError if a rollback would lose writes without the operator's consent, or no member can become the leader."""
    if progress.has_allowed_writes and not (progress.is_logical and stages.ACCEPT_LOST_WRITES in accepted):
        raise OperationError(
            "Nothing was changed. Clients are already writing to the new version, and a rollback would lose their changes",
            "To discard these writes, use -e upgrade_accept=writes" if progress.is_logical else FINISH_UPGRADE,
        )
    if not leader:
        raise OperationError(
            "Cannot roll back because the new PostgreSQL version has already modified the data on every host",
            FINISH_UPGRADE,
        )


def require_no_writes_since_drain(progress: UpgradeProgress, leader: str) -> None:
    """Raise OperationError if the new version may have accepted writes since an interrupted rollback collected them."""
    drained = [name for name, record in progress.records.items() if record.get("drained")]
    if not progress.find_rolled_back_members() and not (drained and leader in ("", *drained)):
        raise OperationError(
            "Nothing was changed. The interrupted rollback does not have the latest writes to the new version",
            "To discard these writes, use -e upgrade_accept=writes",
        )


def list_host_problems(results: Mapping[str, Values], key: str = "problems") -> list[str]:
    """Return the problems that the hosts have reported, without final periods so that they can be joined."""
    return [f"{name}: {problem.removesuffix('.')}" for name, result in results.items() for problem in result[key]]


def find_rehearsal_problem(rehearsals: Mapping[str, Values], accepted: Sequence[str]) -> str:
    """Return why an in-place upgrade must be rehearsed first, if it must. rehearsals has the backup host's result, if there is one."""
    problems = (result["problem"] for result in rehearsals.values())
    problem = next(problems, "there is no backup host available for an upgrade rehearsal")
    if not problem or "rehearsal" in accepted:
        return ""
    return f"{problem} (run this playbook with -e upgrade_action=rehearse first, or skip the rehearsal with -e upgrade_accept=rehearsal)"


def describe_in_place_plan(upgrade: ObservedUpgrade, plan: Values, rehearsal_problem: str) -> str:
    """Return what an in-place upgrade will do, and how long clients will wait."""
    return join_sentences(
        f"The primary {upgrade.primary} will be upgraded in place from PostgreSQL {upgrade.old_version} to {upgrade.new_version},"
        " and the replicas will be rebuilt using their local data.",
        f"Queries will be paused for about {round(plan['seconds'])} s while {len(plan['moved'])} indexes are rebuilt. With"
        " -e upgrade_method=logical, the data is copied online and the pause is only about 5 s."
        if plan
        else NOT_INSTALLED,
        rehearsal_problem and f"Without --check, this run would fail because {rehearsal_problem}.",
    )


def describe_logical_plan(upgrade: ObservedUpgrade, plan: Values, in_place_problems: Sequence[str]) -> str:
    """Return what a logical upgrade will do, and how long it will take."""
    return join_sentences(
        f"The primary {upgrade.primary} will be upgraded from PostgreSQL {upgrade.old_version} to {upgrade.new_version}"
        " using logical replication while it stays online.",
        f"Copying {format_size(plan['bytes'])} will take about {math.ceil(plan['copying'] / 60)} min. Queries will then be paused for about"
        f" {round(plan['stop'])} s. If a database's schema changes before the cutover, that database will be copied again."
        if plan
        else NOT_INSTALLED,
        plan.get("restarts")
        and "PostgreSQL will be restarted first to set wal_level to logical. PgBouncer will be paused during the restart.",
        plan.get("keyless")
        and f"These tables have no replica identity, so their changes replicate more slowly: {', '.join(plan['keyless'])}.",
        upgrade.options["upgrade_reverse"]
        and f"After the cutover, changes will be replicated back to the old data on {upgrade.primary}. {REVERSE_EFFECTS}",
        in_place_problems and f"An in-place upgrade is not possible: {'; '.join(in_place_problems)}.",
    )
