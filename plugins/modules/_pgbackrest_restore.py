#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that runs one step of a restore on one host.

The preview and plan steps return `problem` if this host cannot restore any backup. With `unreadable` or `in_use`, that is an error even
if another repository is usable.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: _pgbackrest_restore
short_description: Run one step of a Patroni cluster restore
author: The holdfast.persistence authors (@holdfast)
description:
  - Implements the steps of C(restore_postgresql.yml). Use that playbook instead of this module.
  - Every step can be safely rerun after an interruption. If a step from an interrupted run is still active on the host, the module waits
    for it or fails, depending on C(attaches) in O(settings).
options:
  step:
    description:
      - The steps to run, in order.
      - V(inspect) reports the state of the data directory and the progress of a restore.
      - V(check_dcs) fails unless etcd accepts writes.
      - V(plan) chooses the backup and the timeline, unless O(restore) has a plan.
      - V(preview) chooses the backup from O(sources). It also works on hosts that have not been deployed yet.
      - V(guard) fails if starting Patroni would put a restore, the archive or existing backups at risk.
      - V(validate) checks directories and disk space. V(begin) records the plan.
      - V(stop_patroni) stops and disables Patroni.
      - V(restore) moves the current data aside and restores the backup. V(set_aside) prepares a replica for reinitialization.
      - V(copy_replica) starts restoring the backup on an empty replica, and returns at once. V(cancel_copy) stops that copy.
      - V(verify) replays WAL up to the recovery target on an isolated server, runs the probes and sets the passwords of O(users).
      - V(reset_dcs) removes the cluster from etcd. V(roll_back) moves the original data back into place.
      - V(record_absent) marks the members in O(absent) to be rebuilt.
      - V(serve) records that all members are running. V(finish) completes the restore.
      - V(cleanup) deletes the data preserved by earlier restores.
    type: list
    elements: str
    choices: [inspect, preview, check_dcs, plan, guard, validate, begin, stop_patroni,
              copy_replica, cancel_copy, restore, verify, reset_dcs, roll_back, record_absent, set_aside, serve, finish, cleanup]
    required: true
  settings:
    description: The fields of C(RestoreSettings), most of which are in C(cluster_plan.patroni.restore_options).
    type: dict
    required: true
  restore:
    description: The restore to work on, as the hosts record it. V(preview) reads only its C(request).
    type: dict
    default: {}
  sources:
    description: The repositories that V(preview) reads, as a JSON list.
    type: str
  clone:
    description: The fields of C(CloneOptions) as a JSON object, if another cluster's backup is restored.
    type: str
  hosts:
    description: The C(host) value returned by each reachable PostgreSQL host. Used by the V(plan) and V(guard) steps.
    type: list
    elements: dict
    default: []
  absent:
    description: Names of the PostgreSQL hosts that are not in O(hosts).
    type: list
    elements: str
    default: []
  new_cluster:
    description: Whether the V(guard) step allows bootstrapping a new cluster even if backups exist.
    type: bool
    default: false
  users:
    description: Current role passwords. Roles that do not exist in the restored data are ignored.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Name of the role.
        type: str
        required: true
      password:
        description: Password or SCRAM verifier.
        type: str
        required: true
"""

EXAMPLES = r"""
# Private module.
"""

import contextlib
import json
import math
import os
import time
from dataclasses import asdict, replace
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import read_text
from ..module_utils.host.files.lock import try_lock
from ..module_utils.host.files.privileges import run_as_user
from ..module_utils.host.progress.progress_file import ProgressFile, list_running_operations
from ..module_utils.host.progress.stall import fail_if_stalled
from ..module_utils.pgbackrest import (
    archiver,
    catalog,
    data_directories,
    heartbeat,
    recovery,
    restore_state,
    temporary_client,
)
from ..module_utils.pgbackrest.clone import CloneOptions
from ..module_utils.pgbackrest.restore_host import (
    LocalRestoreHost,
    RestoreSettings,
    list_disabled_roles,
    read_leader,
    record_absent_members,
    require_writable_dcs,
    run_step_and_record_phase,
    stop_patroni,
    wait_for_patroni_exit,
)
from ..module_utils.pgbackrest.restore_state import RestoreState, parse_member_facts

LOCK_SECONDS = 10
READ_ONLY_STEPS = ("inspect", "preview", "check_dcs", "plan", "guard", "validate")
# These steps advance the restore's phase in the state file.
RECORDED_STEPS = (
    "begin",
    "copy_replica",
    "restore",
    "verify",
    "reset_dcs",
    "roll_back",
    "set_aside",
    "serve",
    "finish",
)


def plan_restore(module: AnsibleModule, local: LocalRestoreHost, state: RestoreState) -> dict[str, Any]:
    """Return the plan that the restore already has, or else a new one, or the problem."""
    try:
        plan = state.plan or choose_backup(module, local, state)
    except OperationError as error:
        return {"problem": str(error)}
    for warning in plan["warnings"]:
        module.warn(warning)
    return {"plan": plan}


def preview_restore(settings: RestoreSettings, entries: list[dict[str, Any]], state: RestoreState) -> dict[str, Any]:
    """Return a summary of the backup that would be restored from these repositories, or the problem. Raises OSError."""
    stanza = settings.stanza
    try:
        request = recovery.parse_recovery_request(state.request)
        with temporary_client.open_pgbackrest_runner(stanza, entries) as pgbackrest:
            found = catalog.read_catalog(pgbackrest, stanza, [entry["number"] for entry in entries])
            try:
                if settings.addresses is not None:
                    heartbeat.require_no_other_primary(pgbackrest, stanza, found.current, settings.addresses, found)
            except OperationError as error:
                return {"problem": str(error), "in_use": True}
        if problem := found.describe_unreadable_repository():
            return {"problem": f"{problem}. {catalog.UNREADABLE}", "unreadable": True}
        chosen = recovery.plan_recovery(found, request, version=settings.version, now=time.time())
    except OperationError as error:
        return {"problem": str(error)}
    backup = f"backup {chosen.backup.label} of {stanza} ({chosen.backup.size >> 20} MiB)"
    target = restore_state.describe_recovery_target(state.request)
    return {"summary": f"Found {backup}, which can be restored to {target} on timeline {chosen.timeline}."}


def list_member_wal_positions(module: AnsibleModule, local: LocalRestoreHost) -> list[recovery.MemberWalPosition]:
    """Archive the primary's current WAL segment, and return the hosts that have data. Raises OperationError."""
    params, hosts = module.params, list(map(parse_member_facts, module.params["hosts"]))
    own = next(host for host in hosts if host.name == local.settings.name)
    if params["absent"] and own.configured and (leader := read_leader()) in params["absent"]:
        raise OperationError(
            f"{leader} is listed in cluster_hosts_down but still holds the leader lock",
            "Power it off and wait for the lock to expire, or remove it from cluster_hosts_down",
        )
    members = []
    for host in hosts:
        member = recovery.MemberWalPosition(
            host.name, host.system_identifier, host.timeline, host.running and host.primary, position=host.position
        )
        if host is own and member.primary and module.check_mode:
            member = replace(member, pending=member.position)
        elif host is own and member.primary:
            try:
                member = replace(member, position=archiver.archive_current_segment(local.server.client))
            except OperationError as error:
                module.warn(f"{host.name} could not archive its current WAL segment: {error}")
        if member.system_identifier:
            members.append(member)
    return members


def reject_shared_repository(params: dict[str, Any], local: LocalRestoreHost, found: catalog.BackupCatalog) -> None:
    """Raise OperationError if another cluster is archiving to a readable repository."""
    # Hosts on an isolated network can have the same addresses as the original cluster.
    own = local.settings.addresses if any(host["configured"] for host in params["hosts"]) else None
    heartbeat.require_no_other_primary(local.run_pgbackrest, local.settings.stanza, found.current, own or [], found)


def is_about_to_start_archiving(settings: RestoreSettings) -> bool:
    """Return whether the cluster has repositories, but this member's existing configuration does not use them."""
    path = f"{settings.data_dir}/postgresql.conf"
    if not (settings.repositories and os.path.exists(path)):
        return False
    with run_as_user("postgres"):
        return "archive-push" not in read_text(path)


def inspect_host(local: LocalRestoreHost) -> dict[str, Any]:
    """Return the `host` facts and `is_settled`. If the latter is true on all hosts, the guard step has nothing to check."""
    host = local.gather_facts()
    is_in_service = bool(host.system_identifier) and host.state.phase == restore_state.DONE
    is_settled = is_in_service and not host.overrides and not is_about_to_start_archiving(local.settings)
    return {"host": asdict(host), "is_settled": is_settled}


def reject_archiving_conflict(local: LocalRestoreHost) -> None:
    """Raise OperationError if a running cluster, such as a promoted standby, would start archiving to another cluster's repository."""
    settings = local.settings
    for number in range(1, settings.repositories + 1) if is_about_to_start_archiving(settings) else ():
        try:
            heartbeat.require_no_other_primary(
                local.run_pgbackrest, settings.stanza, [number], settings.addresses or []
            )
        except OperationError as error:
            # pgBackRest may not be configured yet. An unreadable repository fails when the stanza is created.
            if error.remedy:
                raise


def choose_backup(module: AnsibleModule, local: LocalRestoreHost, state: RestoreState) -> dict[str, Any]:
    """Return the plan for the request as plain data. Raises OperationError."""
    members = [] if local.settings.clone else list_member_wal_positions(module, local)
    found = local.read_catalog()
    if not local.settings.clone:
        reject_shared_repository(module.params, local, found)
    request = recovery.parse_recovery_request(state.request)
    chosen = recovery.plan_recovery(found, request, version=local.settings.version, now=time.time(), members=members)
    return {
        "backup": chosen.backup.label,
        "repository": chosen.backup.repository,
        "first_timeline": chosen.backup.stop_timeline,
        "size": chosen.backup.size,
        "start": chosen.backup.start_lsn,
        "tablespaces": catalog.list_tablespaces(local.run_pgbackrest, chosen.backup),
        **{key: value for key, value in asdict(chosen).items() if key != "backup"},
        "retired_roles": list_disabled_roles(local),
    }


def require_safe_patroni_start(module: AnsibleModule, local: LocalRestoreHost) -> dict[str, Any]:
    """Raise OperationError if Patroni must not be started or left as it is."""
    params, hosts = module.params, list(map(parse_member_facts, module.params["hosts"]))
    stanza = local.settings.stanza
    restore_state.require_no_unfinished_restore(hosts)
    for host in hosts:
        if host.overrides and local.settings.repositories:
            resets = " ".join(f"ALTER SYSTEM RESET {name};" for name in host.overrides)
            raise OperationError(
                f"postgresql.auto.conf on {host.name} overrides {', '.join(host.overrides)}, so its WAL may never reach the repository",
                f"Run `{resets} SELECT pg_reload_conf();` on that host",
            )
    # In check mode, a new host has neither pgBackRest nor its configuration yet.
    unprepared = module.check_mode and not os.path.exists("/etc/systemd/system/pgbackrest-server.service")
    if any(host.system_identifier for host in hosts):
        reject_archiving_conflict(local)
        return {}
    if params["absent"] or unprepared:
        return {}
    found = local.read_catalog()
    if problem := found.describe_unreadable_repository():
        remedy = f"{catalog.UNREADABLE}. Check the repository's passphrase; see docs/backup.md"
        raise OperationError(problem, remedy)
    reject_shared_repository(params, local, found)
    if found.backups and not params["new_cluster"]:
        newest = max(found.backups, key=lambda backup: backup.stop)
        raise OperationError(
            f"The PostgreSQL hosts have no data, but repository {newest.repository} contains backups of cluster {stanza} "
            f"(the newest is {newest.label}). No new cluster was created",
            f"To rebuild the whole cluster from these backups, run disaster_recovery.yml -e confirm_restore={stanza}. "
            "If Valkey still has its data, run restore_postgresql.yml, then rerun site.yml. "
            f"To start with an empty cluster instead, run site.yml -e confirm_new_cluster={stanza}",
        )
    # Patroni does not initialize a cluster while etcd still contains the previous cluster's state.
    reset = params["new_cluster"] and all(host.configured for host in hosts)
    if reset and not module.check_mode:
        local.reset_dcs()
    return {"changed": reset}


def lock_state_directory(settings: RestoreSettings) -> None:
    """Acquire the host's restore lock, which the kernel releases when this process ends. Raises OperationError, OSError."""
    if not os.path.isdir(settings.state_dir) or try_lock(descriptor := os.open(settings.state_dir, os.O_RDONLY), 0):
        return
    with ProgressFile("Waiting for the restore that an earlier run started. To stop it, run cancel.yml"):
        # That step has its own timeout.
        is_locked = try_lock(descriptor, math.inf if settings.attaches else LOCK_SECONDS)
    if not is_locked:
        progress = "".join(f". {work.summary_line}" for work in list_running_operations())
        raise OperationError(
            f"A restore from an earlier run is still in progress{progress}",
            "To wait for it, rerun the playbook that started it. To stop it, run cancel.yml",
        )


def run_steps(module: AnsibleModule, local: LocalRestoreHost) -> dict[str, Any]:
    """Run the steps and return the module's result. Raises OperationError, OSError."""
    settings = local.settings
    # A preview reads only the repositories, and comes before the step with which a rerun attaches.
    if module.params["step"] != ["preview"]:
        lock_state_directory(replace(settings, attaches=settings.attaches and not module.check_mode))
    remedy = "Check the disks and the repository, or increase restore_timeout. Then rerun the playbook"
    timeout = fail_if_stalled(settings.timeout, "The restore", remedy, [settings.data_dir])
    # The read-only steps limit their own waits, such as the one for another primary's heartbeat.
    with contextlib.nullcontext() if set(module.params["step"]) <= set(READ_ONLY_STEPS) else timeout:
        results = [run_step(module, local, step) for step in module.params["step"]]
    return {**results[-1], "changed": any(result.get("changed") for result in results)}


def run_step(module: AnsibleModule, local: LocalRestoreHost, step: str) -> dict[str, Any]:
    """Run one step and return its result. Raises OperationError, OSError."""
    params, state = module.params, RestoreState(**module.params["restore"])
    result: dict[str, Any] = {}
    if step == "inspect":
        result = inspect_host(local)
    elif step == "preview":
        result = preview_restore(local.settings, json.loads(params["sources"]), state)
    elif step == "plan":
        result = plan_restore(module, local, state)
    elif step == "guard":
        result = require_safe_patroni_start(module, local)
    elif step == "check_dcs":
        require_writable_dcs()
    elif step == "validate":
        local.require_directories_and_disk_space(replace(state, locations={}))
    elif step == "cleanup":
        result = delete_preserved_data(local, check_mode=module.check_mode)
    else:
        result = {"changed": module.check_mode or apply_step(params, local, state, step)}
    if step == "serve" and state.host == local.settings.name:
        result["recovery_point"] = read_text(local.settings.recovery_point_file)
    return result


def apply_step(params: dict[str, Any], local: LocalRestoreHost, state: RestoreState, step: str) -> bool:
    """Run a step that modifies the cluster, and return whether anything changed. Raises OperationError, OSError."""
    if step == "record_absent":
        record_absent_members(params["absent"], state.id)
    elif step == "cancel_copy":
        local.cancel_replica_copy()
    elif step == "stop_patroni":
        # If the backup is restored next, Patroni can finish exiting meanwhile.
        stop_patroni(local.server, wait="verify" not in params["step"])
    else:
        if step == "verify" and "stop_patroni" in params["step"]:
            wait_for_patroni_exit()
        return run_step_and_record_phase(step, local, state)
    return True


def delete_preserved_data(local: LocalRestoreHost, *, check_mode: bool) -> dict[str, Any]:
    """Delete the directories that earlier restores have kept. Raises OperationError, OSError."""
    kept = data_directories.list_pre_restore_directories(local.settings.data_dir, local.load_state().locations)
    for path in [] if check_mode else kept:
        data_directories.DataDirectories(local.settings.data_dir, {}, "").delete_directory(path)
    return {"changed": bool(kept), "removed": kept}


def main() -> None:
    """Run the module."""
    steps = [*READ_ONLY_STEPS, *RECORDED_STEPS, "stop_patroni", "cancel_copy", "record_absent", "cleanup"]
    user = {"name": {"type": "str", "required": True}, "password": {"type": "str", "required": True, "no_log": True}}
    module = AnsibleModule(
        argument_spec={
            "step": {"type": "list", "elements": "str", "required": True, "choices": steps},
            "settings": {"type": "dict", "required": True},
            "restore": {"type": "dict", "default": {}},
            "sources": {"type": "str", "no_log": True},
            "clone": {"type": "str", "no_log": True},
            "hosts": {"type": "list", "elements": "dict", "default": []},
            "absent": {"type": "list", "elements": "str", "default": []},
            "new_cluster": {"type": "bool", "default": False},
            "users": {"type": "list", "elements": "dict", "default": [], "options": user},
        },
        supports_check_mode=True,
    )
    params, given = module.params, RestoreSettings(**module.params["settings"])
    settings = replace(
        given,
        # Resolve symlinks so that the data is restored to its original location.
        data_dir=os.path.realpath(given.data_dir),
        wal_dir=given.wal_dir and os.path.realpath(given.wal_dir),
        passwords={user["name"]: user["password"] for user in params["users"]},
        clone=CloneOptions(**json.loads(params["clone"])) if params["clone"] else None,
    )
    try:
        module.exit_json(**run_steps(module, LocalRestoreHost(settings)))
    except OperationError as error:
        module.fail_json(
            msg=f"{error}. Nothing was changed."
            if params["step"][0] in ("check_dcs", "validate")
            else f"{str(error).rstrip('.')}."
        )
    except OSError as error:
        module.fail_json(msg=f"{error}. Fix the error and rerun the playbook.")


if __name__ == "__main__":
    main()
