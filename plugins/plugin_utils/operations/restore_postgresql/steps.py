# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a restore. `restore` has the module arguments that identify it, and those of a clone. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from ....module_utils.errors import OperationError
from ....module_utils.pgbackrest.recovery import parse_timestamp
from ..framework import Context, OperatorMessage, Procedure, Step, StepHost, Task, Tasks, Values, step
from ..shared_steps import START_PATRONI, SUPPRESS_PRIMARY_ALERTS, wait_for_member
from .planner import RestoreAssignments

REQUEST_OPTIONS = ("type", "target", "exclusive", "label", "timeline", "system_identifier")


def build_recovery_target(options: Values) -> dict[str, Any]:
    """Return the recovery target that the operator has requested."""
    return {name: options[f"restore_{name}"] for name in REQUEST_OPTIONS}


def parse_repository_time(context: Context) -> str:
    """Return restore_repository_time in the form that rclone accepts, or an empty string. Raises OperationError."""
    if not (text := context.options["restore_repository_time"]):
        return ""
    moment = parse_timestamp(text, "restore_repository_time")
    if moment.timestamp() > context.start_time:
        raise OperationError(
            f"restore_repository_time {text} is in the future", "Choose a time before the backups were damaged"
        )
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ")


def report_copies(results: Iterable[Values], *, check_mode: bool) -> Procedure:
    """Announce each copy in the results of the _backup_versions module, and return whether there is any."""
    lines = dict.fromkeys(line for result in results for line in result.get("copied", ()))
    for line in lines:
        yield OperatorMessage(f"{'Would copy' if check_mode else 'Copied'} {line}.")
    return bool(lines)


def build_restore_task(host: StepHost, module_steps: Sequence[str], arguments: Values, **settings: Any) -> Task:
    """Return the task that runs steps of the _pgbackrest_restore module. settings are added to those of the host."""
    patroni = host.plan["patroni"]
    own = {"timeout": host.options["restore_timeout"], "promotable": not patroni["tags"].get("nofailover")}
    # A rollback must not wait for the restore that it abandons.
    own["attaches"] = host.options["restore_action"] == "restore"
    settings = {**patroni["restore_options"], **own, **settings}
    return Task("_pgbackrest_restore", {"step": list(module_steps), "settings": settings, **arguments})


def define_module_step(name: str, *module_steps: str) -> Callable[[Sequence[str], Values], Step]:
    """Return a step that is one call of the _pgbackrest_restore module. It takes the hosts and the module's arguments."""
    return lambda hosts, arguments: Step(name, hosts, lambda host: [build_restore_task(host, module_steps, arguments)])


inspect_members = define_module_step("Inspect the data directories", "inspect")
check_disk_space = define_module_step("Check directories and disk space", "validate")
stop_primary = define_module_step("Stop Patroni on the primary", "stop_patroni")
start_replica_copies = define_module_step("Start restoring the backup on the empty replicas", "copy_replica")
roll_back_restore = define_module_step("Roll back to the original data", "roll_back")
record_absent_members = define_module_step("Record the members to be recloned by site.yml", "record_absent")
move_data_dir_aside = define_module_step("Move the replica data directories aside", "set_aside")
record_members_running = define_module_step("Record that all members are running", "serve")
mark_restore_finished = define_module_step("Mark the restore as complete", "finish")
delete_preserved_data = define_module_step("Delete the data retained by earlier restores", "cleanup")


@step("Check etcd and choose the backup")
def choose_backup(host: StepHost, restore: Values, dcs_client: str, restore_host: str, **arguments: Any) -> Tasks:
    """Return the `plan` on the restore host, or the `problem`."""
    if host.name == dcs_client:
        yield build_restore_task(host, ["check_dcs"], restore)
    if host.name == restore_host:
        yield build_restore_task(host, ["plan"], {**restore, **arguments})


@step("Record the plan and stop Patroni on the replicas")
def stop_replicas(host: StepHost, restore: Values, work: RestoreAssignments) -> Tasks:
    """The alerts stay suppressed until the run ends."""
    yield SUPPRESS_PRIMARY_ALERTS
    hosts_by_step = {"begin": work.to_record, "stop_patroni": work.replicas_to_stop}
    hosts_by_step["cancel_copy"] = work.replicas_to_stop if work.to_roll_back else []
    if names := [name for name, hosts in hosts_by_step.items() if host.name in hosts]:
        yield build_restore_task(host, names, restore)


@step("Stop the primary, then restore and verify the backup")
def restore_backup(host: StepHost, restore: Values, work: RestoreAssignments) -> Tasks:
    """One module does it all, because clients are waiting."""
    patroni, stop = host.plan["patroni"], ["stop_patroni"] if host.name in work.primaries_to_stop else []
    yield build_restore_task(
        host,
        [*stop, "restore", "verify", "reset_dcs"],
        {**restore, "users": patroni["user_passwords"]},
        probes=host.options["restore_probes"],
        locked_users=[*patroni["locked_users"], *patroni["absent_users"]],
    )


@step("Start the primary")
def start_primary(host: StepHost, work: RestoreAssignments) -> Tasks:
    """From here on, the restore cannot be rolled back."""
    if host.name in work.to_restore:
        # Clients are waiting, and a module would first start Python and reload systemd.
        yield Task("ansible.builtin.raw", {"_raw_params": "systemctl start --no-block patroni.service"})
    yield START_PATRONI
    yield from wait_for_member(host)


@step("Start the other members")
def start_replicas(_host: StepHost) -> Tasks:
    """The wait is a step of its own, because after a rollback a member may need one that is still waiting for a free fork."""
    yield START_PATRONI


wait_for_replicas = step("Wait for the other members to start")(wait_for_member)
