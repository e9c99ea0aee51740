# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reconcile a local unit with its desired state using systemctl."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ...errors import OperationError
from ..polling import poll, sleep
from . import journal
from .unit import (
    PROPERTIES,
    DesiredUnit,
    FileFingerprint,
    UnitPlan,
    UnitStatus,
    build_loaded_digests,
    find_paths_changed_since_load,
    parse_unit_status,
    plan_unit_actions,
)
from .unit_files import (
    needs_daemon_reload,
    read_file_fingerprint,
    read_loaded_digests,
    resolve_unit_file_symlinks,
    write_loaded_digests,
)

# A Type=simple service is considered started before it has read its configuration.
SETTLE_SECONDS = 0.5
GUARD_PAUSE_SECONDS = 1.0
ENVIRONMENT = {"LC_ALL": "C", "SYSTEMD_COLORS": "0"}


class UnitController:
    """systemctl and journalctl for one unit."""

    def __init__(self, module: AnsibleModule, name: str) -> None:
        self._module = module
        self._name = name
        self._systemctl = module.get_bin_path("systemctl", required=True)

    def read_status(self) -> UnitStatus:
        """Read the unit status in a single call. Raises OperationError if systemd does not respond."""
        return read_unit_statuses(self._module, [self._name])[self._name]

    def run_restart_command(self, command: list[str]) -> None:
        """Run a command that replaces the running process. Raises OperationError on failure."""
        code, out, err = self._run_command(command)
        if code != 0:
            raise self.build_error_with_journal(f"`{' '.join(command)}` failed: {(err or out).strip()}")

    def run_systemctl_action(self, action: str, no_block: bool) -> None:
        """Execute one planned action. On failure, raise OperationError with the unit's latest log lines."""
        verb = {"daemon_reload": "daemon-reload", "reset_failed": "reset-failed", "wait": "start"}.get(action, action)
        command = [self._systemctl, verb]
        if action != "daemon_reload":
            command.append(self._name)
        if no_block and action in {"start", "restart", "stop"}:
            command.append("--no-block")
        # Updating the SysV links costs two more daemon reloads. Only `disable` needs that, because invoke-rc.d honors either kind.
        code, out, err = self._run_command(command, SYSTEMCTL_SKIP_SYSV=str(int(action == "enable")))
        if code != 0:
            raise self.build_error_with_journal(f"systemctl {verb} failed: {(err or out).strip()}")

    def build_error_with_journal(self, found: str) -> OperationError:
        """Return an error that includes the tail of the unit's journal."""
        journalctl = self._module.get_bin_path("journalctl", required=True)
        code, out, err = self._run_command([journalctl, *journal.build_journalctl_arguments(self._name)])
        reported = journal.extract_failure_excerpt(out) if code == 0 else f"(journalctl failed: {err.strip()})"
        return OperationError(f"{self._name}: {found}", f"Recent journal entries:\n{reported or '(empty)'}")

    def _run_command(self, command: list[str], **environment: str) -> tuple[int, str, str]:
        return self._module.run_command(command, environ_update={**ENVIRONMENT, **environment})


def read_unit_statuses(module: AnsibleModule, names: Sequence[str]) -> dict[str, UnitStatus]:
    """Return the status of several units from a single call. Raises OperationError if systemctl does not describe them all."""
    if not names:
        return {}
    command = [
        module.get_bin_path("systemctl", required=True),
        "show",
        "--property=" + ",".join(PROPERTIES),
        "--",
        *names,
    ]
    code, out, err = module.run_command(command, environ_update=ENVIRONMENT)
    # An empty line separates the units (systemctl(1)).
    texts, now = out.split("\n\n"), (time.time(), time.clock_gettime(time.CLOCK_MONOTONIC))
    if code or len(texts) != len(names):
        raise OperationError(
            f"{', '.join(names)}: systemctl show failed: {err.strip()}", "Check that systemd is running on this host."
        )
    return {
        name: resolve_unit_file_symlinks(parse_unit_status(text, *now)) for name, text in zip(names, texts, strict=True)
    }


def daemon_reload_if_not_found(systemd: UnitController, status: UnitStatus, check_mode: bool) -> UnitStatus:
    """Run daemon-reload if the unit is not found, and return its current status."""
    if status.load_state != "not-found" or check_mode:
        return status
    systemd.run_systemctl_action("daemon_reload", no_block=False)
    return systemd.read_status()


def require_unit_exists(desired: DesiredUnit, status: UnitStatus, check_mode: bool) -> None:
    """Raise OperationError for a missing unit, except in check mode, when its package may not be installed yet."""
    if status.load_state == "not-found" and not check_mode and (desired.state == "started" or desired.enabled):
        raise OperationError(f"{desired.name}: the unit was not found", "Install its package or correct the unit name.")


def apply_unit_plan(systemd: UnitController, desired: DesiredUnit, plan: UnitPlan, status: UnitStatus) -> UnitStatus:
    """Execute the plan and return the resulting status. Raises OperationError if the unit fails to start."""
    actions = [action for action in plan.actions if not (desired.no_block and action == "wait")]
    if not actions:
        return status
    # Both commands imply a daemon-reload, which is slow (systemctl(1), --no-reload).
    if {"enable", "disable"} & set(actions):
        actions = [action for action in actions if action != "daemon_reload"]
    for action in actions:
        if action == "restart" and desired.restart_by and status.is_running:
            systemd.run_restart_command(list(desired.restart_by))
        else:
            systemd.run_systemctl_action(action, desired.no_block)
    started = bool({"start", "restart", "wait"} & set(actions)) and not desired.no_block
    after = systemd.read_status()
    if started and after.unit_type in {"simple", "exec", "idle"}:
        sleep(SETTLE_SECONDS)
        after = systemd.read_status()
    if started and not after.is_running and not (after.active_state == "inactive" and _is_expected_to_exit(after)):
        raise systemd.build_error_with_journal(
            f"the unit is {after.active_state} ({after.sub_state}) after being started"
        )
    return after


def wait_for_health_check(module: AnsibleModule, desired: DesiredUnit) -> None:
    """Return once the unit's guard command succeeds. Raises OperationError with its output after guard_timeout seconds."""
    name, guard, timeout = desired.name, list(desired.guard), desired.guard_timeout
    for _attempt in poll(timeout, GUARD_PAUSE_SECONDS):
        code, out, err = module.run_command(guard, environ_update={"LC_ALL": "C"})
        if code == 0:
            return
    output = (err or out).strip()
    raise OperationError(
        f"{name} was not restarted because the health check `{' '.join(guard)}` was still failing after {timeout} s: {output}",
        "Fix the reported problem and rerun the playbook.",
    )


def is_start_queued(plan: UnitPlan, before: UnitStatus, after: UnitStatus) -> bool:
    """Return whether a non-blocking start is still queued."""
    return bool({"start", "restart"} & set(plan.actions)) and after.invocation_id == before.invocation_id


def _is_expected_to_exit(status: UnitStatus) -> bool:
    return status.condition_failed or status.unit_type == "oneshot"


def format_unit_state(status: UnitStatus) -> dict[str, str]:
    """Return the unit properties shown in a diff."""
    return {"state": status.active_state, "enabled": status.unit_file_state}


def predict_unit_state(status: UnitStatus, plan: UnitPlan, takes_over: bool = False) -> dict[str, str]:
    """Return the expected unit properties after the plan runs. `takes_over` means the process is replaced without a stop."""
    state, enabled = status.active_state, status.unit_file_state
    restarted = "active (a new process has taken over)" if takes_over and status.is_running else "active (restarted)"
    for action in plan.actions:
        state = {"start": "active", "stop": "inactive", "restart": restarted}.get(action, state)
        state = "active (reloaded)" if action == "reload" else state
        enabled = {"enable": "enabled", "disable": "disabled"}.get(action, enabled)
    return {"state": state, "enabled": enabled}


def record_files_as_loaded(module: AnsibleModule, name: str, contents: Mapping[str, bytes]) -> None:
    """Record new contents, by path, as loaded by a unit that has loaded the equivalent files on disk. Raises OperationError and OSError.

    Call this before writing the files. If the run is interrupted in between, the next one writes them and finds them loaded.
    """
    status, record = UnitController(module, name).read_status(), read_loaded_digests(name)
    stale = find_paths_changed_since_load(
        contents, {path: read_file_fingerprint(path) for path in contents}, status, record
    )
    files = {
        path: FileFingerprint(hashlib.sha256(new).hexdigest()) for path, new in contents.items() if path not in stale
    }
    write_loaded_digests(name, build_loaded_digests(DesiredUnit(name, restart_on=tuple(files)), status, files, record))


def reconcile_unit(
    module: AnsibleModule,
    options: Mapping[str, Any],
    defer: Collection[str] = (),
    known: Mapping[str, UnitStatus] | None = None,
) -> dict[str, Any]:
    """Reconcile a unit and record the files it has loaded. Raises OperationError and OSError.

    `options` has the fields of DesiredUnit. Returns `changed`, `actions`, `reasons`, `state`, `diff` and
    `is_settled`, which is true if there was nothing to do, to wait for, or to record.
    If the plan has one of the actions in defer, nothing is done and the result has `deferred`. known has statuses that were just read.
    """
    desired = DesiredUnit(**{**options, "pending": options.get("pending", ()) if module.check_mode else ()})

    def get_status(name: str) -> UnitStatus:
        return (known or {}).get(name) or UnitController(module, name).read_status()

    systemd = UnitController(module, desired.name)
    before = daemon_reload_if_not_found(systemd, get_status(desired.name), module.check_mode)
    require_unit_exists(desired, before, module.check_mode)
    if needs_daemon_reload(before, desired.name) or any(
        needs_daemon_reload(get_status(name), name) for name in desired.starts
    ):
        before = replace(before, need_daemon_reload=True)
    files = {path: read_file_fingerprint(path) for path in (*desired.restart_on, *desired.reload_on)}
    record = read_loaded_digests(desired.name)
    plan = plan_unit_actions(desired, before, files, record)
    after = before
    if not module.check_mode and set(defer) & set(plan.actions):
        return {
            **build_unit_result(UnitPlan(), before, after, takes_over=False),
            "deferred": True,
            "is_settled": False,
        }
    if not module.check_mode:
        if "restart" in plan.actions and desired.guard:
            wait_for_health_check(module, desired)
        after = apply_unit_plan(systemd, desired, plan, before)
        if not (desired.no_block and is_start_queued(plan, before, after)):
            write_loaded_digests(desired.name, build_loaded_digests(desired, after, files, record))
    is_settled = not plan.actions and record == build_loaded_digests(desired, before, files, record)
    return {**build_unit_result(plan, before, after, takes_over=bool(desired.restart_by)), "is_settled": is_settled}


def build_unit_result(plan: UnitPlan, before: UnitStatus, after: UnitStatus, takes_over: bool) -> dict[str, object]:
    """Build the module result. A start skipped because of a unit condition does not count as a change."""
    skipped = after.condition_failed and after.active_state == "inactive"
    actions = tuple(action for action in plan.actions if not (skipped and action == "start"))
    done = UnitPlan(actions, plan.reasons)
    return {
        "changed": done.has_changes,
        "actions": list(actions),
        "reasons": list(plan.reasons) if actions else [],
        "state": after.active_state,
        "diff": {"before": format_unit_state(before), "after": predict_unit_state(before, done, takes_over)},
    }
