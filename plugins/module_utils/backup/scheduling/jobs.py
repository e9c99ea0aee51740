# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Backup job definitions and their systemd units. No I/O."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from ...errors import OperationError
from ...host.agents.layout import INTERPRETER
from . import calendar

PREFIX = "holdfast-backup-"
UNIT_DIR = "/etc/systemd/system"
MANAGED_HEADER = "# Written by Ansible (holdfast.persistence.backup)."
KINDS = (
    "pgbackrest",
    "logical",
    "valkey",
    "events",
    "prune",
    "upload",
    "drill",
    "metrics",
    "names",
    "snapshot",
    "lock",
)
PLACEMENTS = ("here", "primary", "replica", "first")
IO_CLASSES = ("best-effort", "idle", "realtime", "none")
SECTIONS = ("full", "schema", "data", "globals")
# Jobs must be able to run commands as other users and kill them. PostgreSQL uses JIT compilation during drills.
SANDBOX = (
    "CapabilityBoundingSet=CAP_SETUID CAP_SETGID CAP_KILL CAP_CHOWN CAP_FOWNER CAP_DAC_OVERRIDE",
    "RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK",
    "NoNewPrivileges=yes",
    "ProtectSystem=full",
    "ProtectHome=yes",
    "ProtectClock=yes",
    "ProtectControlGroups=yes",
    "ProtectHostname=yes",
    "ProtectKernelLogs=yes",
    "ProtectKernelModules=yes",
    "ProtectKernelTunables=yes",
    "PrivateDevices=yes",
    "PrivateTmp=yes",
    "LockPersonality=yes",
    "RestrictNamespaces=yes",
    "RestrictRealtime=yes",
    "RestrictSUIDSGID=yes",
    "SystemCallArchitectures=native",
    "SystemCallFilter=@system-service",
    "SystemCallErrorNumber=EPERM",
)
_WORKERS = range(1, 65)
# Supported options by job kind.
_OPTIONS: dict[str, dict[str, Any]] = {
    "pgbackrest": {"type": ("full", "diff", "incr"), "repositories": list},
    "logical": {"sections": SECTIONS, "databases": list, "parallel": _WORKERS, "source": ("replica", "primary")},
    "valkey": {"type": ("rdb", "aof"), "source": ("auto", "primary", "replica")},
    "events": {
        "kind": ("marten", "akka"),
        "database": str,
        "schema": str,
        "snapshot_schema": str,
        "mapping": ("default", "postgresql"),
        "archive": str,
        "days": range(1, 36_501),
        "tenants": list,
        "types": list,
        "carry": list,
        "recipients": list,
        "parallel": _WORKERS,
        "source": ("replica", "primary"),
    },
    "drill": {"engines": ("postgresql", "valkey", "events"), "probes": dict},
    "prune": {"engines": ("logical", "valkey", "events")},
    "upload": {"engines": ("logical", "valkey", "events"), "targets": list},
    "metrics": {},
    "names": {},
    "snapshot": {},
    "lock": {},
}
_LISTS = {("logical", "sections"), ("drill", "engines"), ("prune", "engines"), ("upload", "engines")}
_NAME = re.compile(r"^[a-z0-9][a-z0-9_-]{0,40}$")
_RATE = re.compile(r"^(\d+)([KMG]?)$")
_FACTORS = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30}
_DAY = 86_400


@dataclass(frozen=True)
class BackupJob:
    """A scheduled job.

    calendar is a systemd.time(7) expression. `where` is `here`, or restricts the job to the current primary, the first replica or
    the first running member. delay is the maximum random delay. persistent enables catching up on missed runs. nice, io_class and
    io_priority set the scheduling priority. rate limits writes in bytes per second (0 is unlimited). timeout limits the time without
    progress, and wait the time spent waiting for a lock. All durations are in seconds. options depend on the kind.
    """

    name: str
    kind: str
    calendar: str
    where: str = "here"
    delay: int = 300
    persistent: bool = True
    nice: int = 10
    io_class: str = "best-effort"
    io_priority: int = 7
    rate: int = 0
    timeout: int = 7200
    wait: int = 3600
    options: Mapping[str, Any] = field(default_factory=dict)


_ALLOWED_VALUES = {
    "where": PLACEMENTS,
    "io_class": IO_CLASSES,
    "delay": range(_DAY + 1),
    "nice": range(-20, 20),
    "io_priority": range(8),
    "timeout": range(1, 30 * _DAY + 1),
    "wait": range(7 * _DAY + 1),
}


def parse_jobs(entries: Iterable[Mapping[str, Any]]) -> list[BackupJob]:
    """Parse the declared jobs. Raises OperationError for the first invalid one."""
    jobs: list[BackupJob] = []
    for index, entry in enumerate(entries):
        job = parse_job(entry, f"job {index + 1}")
        if job.name in {other.name for other in jobs}:
            raise OperationError(f"duplicate job name {job.name}; job names must be unique")
        jobs.append(job)
    return jobs


def parse_job(entry: Mapping[str, Any], where: str = "job") -> BackupJob:
    """Parse one job. Raises OperationError."""
    if not isinstance(entry, Mapping):
        raise OperationError(f"{where}: {entry!r} is not a dictionary")
    name = entry.get("name")
    if not isinstance(name, str) or not _NAME.match(name):
        raise OperationError(
            f"{where}: invalid name {name!r}; expected up to 41 lowercase letters, digits, hyphens or underscores"
        )
    where = f"job {name}"
    unknown = sorted(set(entry) - set(BackupJob.__dataclass_fields__))
    if unknown:
        raise OperationError(
            f"{where}: unknown key {', '.join(unknown)}; choose from {', '.join(BackupJob.__dataclass_fields__)}"
        )
    values = {key: value for key, value in entry.items() if value is not None}
    _validate_option_value(f"{where}: kind", values.get("kind"), KINDS)
    for key, allowed in _ALLOWED_VALUES.items():
        _validate_option_value(f"{where}: {key}", values.get(key, getattr(BackupJob, key)), allowed)
    if not isinstance(values.get("persistent", True), bool):
        raise OperationError(f"{where}: persistent is {values['persistent']!r}; expected true or false")
    values["calendar"] = _parse_calendar(where, values.get("calendar"))
    values["rate"] = parse_byte_rate(where, values.get("rate", 0))
    values["options"] = _parse_options(where, values["kind"], values.get("options") or {})
    return BackupJob(**values)


def _parse_calendar(where: str, expression: object) -> str:
    if not isinstance(expression, str):
        raise OperationError(f"{where}: calendar is {expression!r}; expected an expression such as 'Sun 01:30'")
    try:
        return calendar.validate_expression(expression)
    except OperationError as error:
        raise OperationError(f"{where}: calendar {error}") from None


def parse_byte_rate(where: str, value: object) -> int:
    """Convert a number or a string such as 20M to bytes per second. Raises OperationError."""
    match = _RATE.match(str(value)) if not isinstance(value, bool) else None
    if not match:
        raise OperationError(
            f"{where}: rate is {value!r}; expected bytes per second, such as 500K or 20M, or 0 for no limit"
        )
    return int(match[1]) * _FACTORS[match[2]]


def _parse_options(where: str, kind: str, options: object) -> dict[str, Any]:
    if not isinstance(options, Mapping):
        raise OperationError(f"{where}: options is {options!r}; expected a dictionary")
    allowed = _OPTIONS[kind]
    unknown = sorted(set(options) - set(allowed))
    if unknown:
        raise OperationError(
            f"{where}: unknown {kind} option {', '.join(unknown)} (supported options: {', '.join(allowed) or 'none'})"
        )
    if kind == "events" and "database" not in options:
        raise OperationError(f"{where}: options.database is required and must name the event store's database")
    if kind == "pgbackrest" and "type" not in options:
        raise OperationError(f"{where}: options.type is required and must be full, diff or incr")
    for key, value in options.items():
        _validate_option_value(f"{where}: options.{key}", value, allowed[key], (kind, key) in _LISTS)
    return dict(options)


def _validate_option_value(where: str, value: object, expected: Any, is_list: bool = False) -> None:
    if expected is list or is_list:
        if not isinstance(value, list) or not value or not all(isinstance(item, str) for item in value):
            raise OperationError(f"{where} is {value!r}; expected a list of strings")
        invalid = [item for item in value if is_list and item not in expected]
        if invalid:
            raise OperationError(f"{where} contains {invalid[0]!r}; choose from {', '.join(expected)}")
    elif expected is dict:
        if not isinstance(value, list) or not all(isinstance(item, Mapping) and item.get("query") for item in value):
            raise OperationError(f"{where} is {value!r}; expected a list of dictionaries, each with a query")
    elif expected is str:
        if not isinstance(value, str) or not value:
            raise OperationError(f"{where} is {value!r}; expected a non-empty string")
    elif isinstance(expected, range):
        if isinstance(value, bool) or not isinstance(value, int) or value not in expected:
            raise OperationError(f"{where} is {value!r}; expected an integer from {expected[0]} to {expected[-1]}")
    elif value not in expected:
        raise OperationError(f"{where} is {value!r}; expected one of {', '.join(expected)}")


def render_jobs_file(jobs: Iterable[BackupJob], since: Mapping[str, float]) -> str:
    """Render the jobs file. since maps each job to the Unix time at which it was first declared."""
    content = {job.name: {**asdict(job), "since": since[job.name]} for job in jobs}
    return json.dumps({"jobs": content}, indent=1, sort_keys=True) + "\n"


def render_service_unit(job: BackupJob, program: str, writable: str) -> str:
    """Render a job's service unit. writable is the directory to which `rate` applies."""
    lines = [
        MANAGED_HEADER,
        "[Unit]",
        f"Description=Backup job {job.name} ({job.kind})",
        "Wants=network-online.target",
        "After=network-online.target",
        "",
        "[Service]",
        "Type=oneshot",
        f"ExecStart={' '.join(INTERPRETER)} {program} run {job.name}",
        # The job itself fails if it stops making progress.
        "TimeoutStartSec=infinity",
        # Stop child processes together with the job.
        "KillMode=control-group",
        f"Nice={job.nice}",
    ]
    if job.io_class != "none":
        lines += [f"IOSchedulingClass={job.io_class}"]
        # The idle class has no priority levels.
        lines += [f"IOSchedulingPriority={job.io_priority}"] if job.io_class != "idle" else []
    if job.rate and writable:
        lines += [f"IOWriteBandwidthMax={writable} {job.rate}"]
    return "\n".join([*lines, *SANDBOX, ""])


def render_timer_unit(job: BackupJob) -> str:
    """Render a job's timer unit."""
    return "\n".join(
        [
            MANAGED_HEADER,
            "[Unit]",
            f"Description=Schedule for backup job {job.name}",
            "",
            "[Timer]",
            f"OnCalendar={job.calendar}",
            f"RandomizedDelaySec={job.delay}",
            "AccuracySec=1s",
            f"Persistent={'yes' if job.persistent else 'no'}",
            "",
            "[Install]",
            "WantedBy=timers.target",
            "",
        ]
    )


def render_systemd_units(jobs: Iterable[BackupJob], program: str, writable: str) -> dict[str, str]:
    """Return the contents of all unit files, keyed by path."""
    units = {}
    for job in jobs:
        units[f"{UNIT_DIR}/{PREFIX}{job.name}.service"] = render_service_unit(job, program, writable)
        units[f"{UNIT_DIR}/{PREFIX}{job.name}.timer"] = render_timer_unit(job)
    return units
