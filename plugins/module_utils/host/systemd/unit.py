# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan the actions for one systemd unit. No I/O.

A unit needs a restart if the files its process loaded differ from those on disk. The digests of the loaded files are recorded
with the unit's InvocationID, which changes on every start. If a run is interrupted between writing a file and restarting
the unit, the next run therefore performs the restart.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ...errors import OperationError

# The properties that parse_unit_status() needs, read with a single `systemctl show` call.
PROPERTIES = (
    "ActiveState",
    "CanReload",
    "ConditionResult",
    "ConditionTimestampMonotonic",
    "DropInPaths",
    "FragmentPath",
    "InactiveExitTimestampMonotonic",
    "InvocationID",
    "LoadError",
    "LoadState",
    "NeedDaemonReload",
    "SubState",
    "Type",
    "UnitFileState",
)

# Unit and drop-in search path in order of precedence (systemd.unit(5), excluding generators and transient units).
SEARCH_PATH = (
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
)

# File systems set ctime from a coarse clock that can lag by up to 10 ms (CONFIG_HZ=100).
CTIME_RESOLUTION = 0.05

ENABLED = frozenset({"enabled", "alias", "generated", "indirect"})
DISABLED = frozenset({"disabled", "enabled-runtime", ""})


@dataclass(frozen=True)
class UnitStatus:
    """Unit status as reported by systemd. Times are seconds since the epoch; started_at is None if the unit never started."""

    load_state: str
    active_state: str
    sub_state: str = ""
    unit_file_state: str = ""
    unit_type: str = ""
    invocation_id: str = ""
    started_at: float | None = None
    can_reload: bool = False
    need_daemon_reload: bool = False
    condition_failed: bool = False
    load_error: str = ""
    fragment: str = ""
    drop_ins: tuple[str, ...] = ()

    @property
    def is_running(self) -> bool:
        """Whether the unit is running."""
        return self.active_state in {"active", "reloading", "refreshing"}

    @property
    def is_starting(self) -> bool:
        """Whether the unit is starting, including an automatic restart after a crash."""
        return self.active_state == "activating"


@dataclass(frozen=True)
class FileFingerprint:
    """One file on disk. digest is empty for a missing file; changed_at is its ctime in seconds since the epoch."""

    digest: str = ""
    changed_at: float | None = None


@dataclass(frozen=True)
class LoadedFileDigests:
    """Digests of the files a running unit has loaded, keyed by path. Valid for one invocation only."""

    invocation_id: str
    digests: Mapping[str, str] = field(default_factory=dict)

    def to_json(self) -> str:
        """Serialize the record as JSON."""
        return json.dumps({"invocation_id": self.invocation_id, "digests": dict(self.digests)}, sort_keys=True) + "\n"

    @classmethod
    def from_json(cls, text: str) -> LoadedFileDigests | None:
        """Parse a record. Return None for invalid input so that the record is recreated."""
        try:
            data = json.loads(text)
        except ValueError:
            return None
        if not isinstance(data, dict):
            return None
        invocation_id, digests = data.get("invocation_id"), data.get("digests")
        if not isinstance(invocation_id, str) or not isinstance(digests, dict):
            return None
        return cls(invocation_id, {str(path): str(digest) for path, digest in digests.items()})


@dataclass(frozen=True)
class DesiredUnit:
    """An entry of the `units` option of the _service module. `pending` lists the files that would change (check mode only)."""

    name: str
    state: str = "started"
    enabled: bool | None = None
    restart_on: Sequence[str] = ()
    reload_on: Sequence[str] = ()
    pending: Sequence[str] = ()
    starts: Sequence[str] = ()
    restart_by: Sequence[str] = ()
    no_block: bool = False
    guard: Sequence[str] = ()
    guard_timeout: int = 60


@dataclass(frozen=True)
class UnitPlan:
    """An ordered list of actions and the reasons for them.

    Actions: daemon_reload, enable, disable, reset_failed, start, restart, reload, stop, wait.
    `wait` waits for a start in progress, and `reset_failed` prepares for a start. Neither counts as a change.
    """

    actions: tuple[str, ...] = ()
    reasons: tuple[str, ...] = ()

    @property
    def has_changes(self) -> bool:
        """Whether executing the plan changes the host."""
        return any(action not in {"wait", "reset_failed"} for action in self.actions)


def parse_unit_status(text: str, realtime: float, monotonic: float) -> UnitStatus:
    """Parse `systemctl show` output (org.freedesktop.systemd1 properties, one KEY=value per line).

    `realtime` and `monotonic` are simultaneous clock readings in seconds. systemd's *Monotonic timestamps are
    microseconds of CLOCK_MONOTONIC, 0 meaning never.
    """
    found = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
    started = int(found.get("InactiveExitTimestampMonotonic") or 0)
    return UnitStatus(
        load_state=found.get("LoadState", ""),
        active_state=found.get("ActiveState", ""),
        sub_state=found.get("SubState", ""),
        unit_file_state=found.get("UnitFileState", ""),
        unit_type=found.get("Type", ""),
        invocation_id=found.get("InvocationID", ""),
        started_at=realtime - (monotonic - started / 1e6) if started else None,
        can_reload=found.get("CanReload") == "yes",
        need_daemon_reload=found.get("NeedDaemonReload") == "yes",
        condition_failed=found.get("ConditionResult") == "no"
        and int(found.get("ConditionTimestampMonotonic") or 0) > 0,
        load_error=found.get("LoadError", "").strip(),
        fragment=found.get("FragmentPath", ""),
        drop_ins=tuple(found.get("DropInPaths", "").split()),
    )


def list_unit_file_names(name: str) -> tuple[str, ...]:
    """Return the names to search for unit files and drop-ins, including the template a@.service for a@b.service."""
    stem, _dot, suffix = name.rpartition(".")
    if "@" not in stem or stem.endswith("@"):
        return (name,)
    return (name, stem.split("@", 1)[0] + "@." + suffix)


def has_unloaded_files(status: UnitStatus, fragments: Sequence[str], drop_ins: Sequence[str]) -> bool:
    """Return whether there are unit files on disk that systemd has not loaded.

    NeedDaemonReload relies on a directory cache, so it misses new drop-in directories and new files that take precedence
    over the loaded one.

    `fragments` and `drop_ins` are resolved paths in SEARCH_PATH order.
    """
    if not status.fragment:
        return False
    if fragments and fragments[0] != status.fragment:
        return True
    return any(path not in status.drop_ins for path in exclude_overridden_drop_ins(drop_ins))


def exclude_overridden_drop_ins(paths: Sequence[str]) -> list[str]:
    """Filter out paths that are shadowed by an earlier path with the same file name."""
    found: dict[str, str] = {}
    for path in paths:
        found.setdefault(path.rpartition("/")[2], path)
    return list(found.values())


def find_paths_changed_since_load(
    paths: Iterable[str], files: Mapping[str, FileFingerprint], status: UnitStatus, record: LoadedFileDigests | None
) -> tuple[str, ...]:
    """Return the paths that have changed since the running unit loaded them.

    Paths recorded for the current invocation are compared by digest. Any other path counts as loaded if the file
    has not changed since the unit began to start (processes read their files at or after their start).
    """
    known: Mapping[str, str] = {}
    if record is not None and status.invocation_id and record.invocation_id == status.invocation_id:
        known = record.digests
    return tuple(
        path
        for path in paths
        if _is_changed_since_load(files.get(path, FileFingerprint()), known.get(path), status.started_at)
    )


def _is_changed_since_load(file: FileFingerprint, loaded: str | None, started_at: float | None) -> bool:
    if loaded is not None:
        return file.digest != loaded
    if file.changed_at is None:
        return False
    return started_at is None or file.changed_at > started_at - CTIME_RESOLUTION


def plan_unit_actions(
    desired: DesiredUnit, status: UnitStatus, files: Mapping[str, FileFingerprint], record: LoadedFileDigests | None
) -> UnitPlan:
    """Plan the actions needed to reach the desired state. Raises OperationError if it cannot be reached."""
    _validate_desired_state(desired, status)
    unit_files, unit_reasons = _plan_unit_file_actions(desired, status)
    running, running_reasons = (
        _plan_stop_actions(status)
        if desired.state == "stopped"
        else _plan_start_actions(desired, status, files, record)
    )
    return UnitPlan(unit_files + running, unit_reasons + running_reasons)


def _validate_desired_state(desired: DesiredUnit, status: UnitStatus) -> None:
    if status.load_state == "masked" and (desired.state == "started" or desired.enabled):
        raise OperationError(
            f"{desired.name}: the unit is masked",
            f"If it no longer needs to be masked, run `systemctl unmask {desired.name}`.",
        )
    if status.load_state in {"error", "bad-setting"}:
        raise OperationError(
            f"{desired.name}: systemd cannot load the unit ({status.load_error or status.load_state})",
            f"See `systemctl status {desired.name}` and `systemd-analyze verify {desired.name}`.",
        )
    if desired.enabled and status.unit_file_state == "static":
        raise OperationError(
            f"{desired.name}: the unit has no [Install] section, so it cannot be enabled",
            "Omit `enabled`, or enable the unit that starts it.",
        )


def _plan_unit_file_actions(desired: DesiredUnit, status: UnitStatus) -> tuple[tuple[str, ...], tuple[str, ...]]:
    actions: list[str] = []
    reasons: list[str] = []
    if status.need_daemon_reload:
        actions.append("daemon_reload")
        reasons.append("the unit file or a drop-in changed on disk")
    if desired.enabled is True and status.unit_file_state not in ENABLED:
        actions.append("enable")
        reasons.append(f"the unit is {status.unit_file_state or 'not enabled'}")
    if desired.enabled is False and status.unit_file_state not in DISABLED | {"static", "masked"}:
        actions.append("disable")
        reasons.append(f"the unit is {status.unit_file_state}")
    return tuple(actions), tuple(reasons)


def _plan_stop_actions(status: UnitStatus) -> tuple[tuple[str, ...], tuple[str, ...]]:
    if status.active_state in {"inactive", "failed", ""}:
        return (), ()
    return ("stop",), (f"the unit is {status.active_state}",)


def _plan_start_actions(
    desired: DesiredUnit, status: UnitStatus, files: Mapping[str, FileFingerprint], record: LoadedFileDigests | None
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    if not status.is_running and not status.is_starting:
        prepare = ("reset_failed",) if status.active_state == "failed" else ()
        return (*prepare, "start"), (f"the unit is {status.active_state or 'missing'}",)
    stale_restart = find_paths_changed_since_load(desired.restart_on, files, status, record)
    stale_reload = find_paths_changed_since_load(desired.reload_on, files, status, record)
    action = _choose_restart_or_reload(desired, status, bool(stale_restart), bool(stale_reload))
    reasons = [f"{path} has changed since the unit loaded it" for path in (*stale_restart, *stale_reload)]
    if action and not reasons:
        loads = (*desired.restart_on, *desired.reload_on)
        reasons = [f"{path} would change" for path in desired.pending if path in loads]
    if action == "restart" and status.sub_state.startswith("auto-restart"):
        return ("reset_failed", action), tuple(reasons)
    if action:
        return (action,), tuple(reasons)
    return (("wait",), ()) if status.is_starting else ((), ())


def _choose_restart_or_reload(desired: DesiredUnit, status: UnitStatus, stale_restart: bool, stale_reload: bool) -> str:
    """Return `restart`, `reload` or an empty string. A unit that cannot reload or is still starting is restarted."""
    if stale_restart or set(desired.pending) & set(desired.restart_on):
        return "restart"
    if stale_reload or set(desired.pending) & set(desired.reload_on):
        return "reload" if status.can_reload and status.is_running else "restart"
    return ""


def build_loaded_digests(
    desired: DesiredUnit,
    status: UnitStatus,
    files: Mapping[str, FileFingerprint],
    former: LoadedFileDigests | None = None,
) -> LoadedFileDigests | None:
    """Return the record to store after executing the plan, or None if the unit is not running.

    `files` must have been read BEFORE the unit was started or reloaded. Entries for other paths are carried over from `former`,
    so that several tasks can manage different files of the same unit.
    """
    if not status.invocation_id or not (status.is_running or status.is_starting):
        return None
    known = dict(former.digests) if former is not None and former.invocation_id == status.invocation_id else {}
    paths = (*desired.restart_on, *desired.reload_on)
    return LoadedFileDigests(
        status.invocation_id, known | {path: files.get(path, FileFingerprint()).digest for path in paths}
    )
