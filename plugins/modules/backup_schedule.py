#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that manages backup jobs as systemd timers."""

from __future__ import annotations

DOCUMENTATION = r"""
module: backup_schedule
short_description: Manage backup jobs as systemd timers
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Creates a service and a timer named C(holdfast-backup-<name>) for each job. The service runs the command installed by the
    P(holdfast.persistence.backup#role) role and does not depend on the Ansible controller.
  - All jobs are validated before anything is written. Schedules are also checked with C(systemd-analyze calendar) on the host.
  - Jobs that are no longer listed are disabled and their units are removed. A run in progress is allowed to finish.
options:
  jobs:
    description: Jobs to schedule on this host. An empty list removes all jobs.
    type: list
    elements: dict
    required: true
    suboptions:
      name:
        description: Unique job name of up to 41 characters. May contain lowercase letters, digits, C(-) and C(_).
        type: str
        required: true
      kind:
        description: Job type.
        type: str
        choices: [pgbackrest, logical, valkey, events, prune, upload, drill, metrics, names, snapshot, lock]
        required: true
      calendar:
        description: Schedule as a systemd.time(7) calendar expression, for example V(Sun 01:30).
        type: str
        required: true
      where:
        description:
          - With V(here), the job always runs on this host.
          - With V(primary), the job runs only if this host is the Patroni primary. With V(replica), it runs only if this host is the first
            healthy replica in alphabetical order. If no replica is healthy, the job runs on the primary.
          - With V(first), the job runs only if this is the first host in the backup configuration on which PostgreSQL is running.
        type: str
        choices: [here, primary, replica, first]
        default: here
      delay:
        description: Maximum random delay before each run, in seconds.
        type: int
        default: 300
      persistent:
        description: Whether to run the job at startup if a scheduled run was missed while the host was down.
        type: bool
        default: true
      nice:
        description: Nice level of the job's processes.
        type: int
        default: 10
      io_class:
        description: I/O scheduling class. V(none) keeps the system default.
        type: str
        choices: [best-effort, idle, realtime, none]
        default: best-effort
      io_priority:
        description: Priority within the I/O scheduling class. V(7) is the lowest.
        type: int
        default: 7
      rate:
        description: Write bandwidth limit for the O(writable) directory, in bytes per second, for example V(20M). V(0) disables the limit.
        type: str
        default: "0"
      timeout:
        description: Maximum run time of the job, in seconds.
        type: int
        default: 86400
      wait:
        description: Maximum number of seconds to wait for another job that uses the same resource.
        type: int
        default: 3600
      options:
        description: Options specific to the job type.
        type: dict
        default: {}
  program:
    description: Path to the Python script or directory that runs the jobs.
    type: path
    default: /usr/local/lib/holdfast/programs/holdfast-backup
  jobs_file:
    description: Path to the file that stores the job definitions.
    type: path
    default: /etc/holdfast/backup-jobs.json
  first_backup:
    description:
      - Whether to start a C(pgbackrest) job immediately if the existing backups cannot restore the cluster to its current state.
      - The module waits up to a minute for the initial backup to finish.
    type: bool
    default: false
    version_added: 0.3.0
  writable:
    description: Directory in which writes are throttled to O(jobs[].rate). Leave empty if no rate limit is needed.
    type: str
    default: ""
  unit_dir:
    description: Directory for the systemd unit files.
    type: path
    default: /etc/systemd/system
attributes:
  check_mode:
    description: Validates all jobs and reports what would change.
    support: full
  diff_mode:
    description: Shows the changes to the unit files and the jobs file.
    support: full
"""

EXAMPLES = r"""
- name: Schedule a nightly backup
  holdfast.persistence.backup_schedule:
    jobs:
      - name: full
        kind: pgbackrest
        calendar: Sun 01:30
        options: {type: full}
      - name: differential
        kind: pgbackrest
        calendar: Mon..Sat 01:30
        options: {type: diff}

- name: Preview changes to the timers
  holdfast.persistence.backup_schedule:
    jobs: "{{ backup_jobs }}"
  check_mode: true
  diff: true
"""

RETURN = r"""
added:
  description: Jobs that were added.
  type: list
  elements: str
  returned: success
  sample: [differential]
changed_jobs:
  description: Existing jobs whose units changed or whose timers were disabled or inactive.
  type: list
  elements: str
  returned: success
  sample: [full]
first_backups:
  description: Jobs that were started because of O(first_backup).
  type: list
  elements: str
  returned: success
  sample: [physical-full]
removed:
  description: Jobs whose units were removed.
  type: list
  elements: str
  returned: success
  sample: [hourly]
"""

import contextlib
import os
import time

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.reporting import collector
from ..module_utils.backup.scheduling import context as contexts
from ..module_utils.backup.scheduling import jobs
from ..module_utils.backup.scheduling.jobs import BackupJob
from ..module_utils.errors import OperationError
from ..module_utils.host.agents.layout import get_install_path
from ..module_utils.host.files.content import create_directories, read_text, replace_file
from ..module_utils.host.systemd.reconcile import read_unit_statuses

FIRST_BACKUP_SECONDS = 60
SOLVED_BY_A_BACKUP = ("backup_missing", "backup_history_missing", "backup_archive_gap")
# The exit status of timeout(1).
TIMED_OUT = 124


def validate_jobs(module: AnsibleModule) -> list[BackupJob]:
    """Validate and return the declared jobs. An invalid job fails the module before anything is written."""
    try:
        wanted = jobs.parse_jobs(module.params["jobs"])
    except OperationError as error:
        module.fail_json(msg=f"backup_jobs: {error}. Nothing was changed.")
    for job in wanted:
        code, _out, err = module.run_command(["systemd-analyze", "calendar", "--", job.calendar])
        if code:
            module.fail_json(
                msg=f"backup_jobs: job {job.name}: systemd rejected the schedule {job.calendar!r}: {err.strip()}. Nothing was changed."
            )
    return wanted


def read_job_units(unit_dir: str) -> dict[str, str]:
    """Return the contents of the existing job units by path, ignoring units that this module did not write."""
    units = {}
    for name in sorted(os.listdir(unit_dir)):
        if name.startswith(jobs.PREFIX) and name.endswith((".service", ".timer")):
            text = read_text(os.path.join(unit_dir, name))
            if text.startswith(jobs.MANAGED_HEADER):
                units[os.path.join(unit_dir, name)] = text
    return units


def parse_job_name(path: str) -> str:
    """Return the job name for a unit file path."""
    return os.path.basename(path).removeprefix(jobs.PREFIX).rsplit(".", 1)[0]


def find_inactive_jobs(module: AnsibleModule, names: list[str]) -> list[str]:
    """Return the jobs whose timer is disabled or inactive."""
    timers = {name: f"{jobs.PREFIX}{name}.timer" for name in names}
    statuses = read_unit_statuses(module, list(timers.values()))
    running = [
        timer for timer, one in statuses.items() if (one.unit_file_state, one.active_state) == ("enabled", "active")
    ]
    return [name for name, timer in timers.items() if timer not in running]


def run_systemctl(module: AnsibleModule, *arguments: str) -> None:
    """Run systemctl, and fail the module on error."""
    code, out, err = module.run_command(["systemctl", *arguments])
    if code:
        module.fail_json(msg=f"systemctl {' '.join(arguments)}: {(err or out).strip()}")


def read_job_creation_times(path: str, wanted: list[BackupJob]) -> dict[str, float]:
    """Return the time at which each job was first declared, using the current time for new jobs."""
    try:
        known = {name: entry["since"] for name, entry in collector.read_declared_jobs(path).items()}
    except (OperationError, KeyError, TypeError):
        # An invalid jobs file is overwritten.
        known = {}
    return {job.name: known.get(job.name, float(int(time.time()))) for job in wanted}


def apply_systemd_units(
    module: AnsibleModule, desired_items: dict[str, str], removed: list[str], started: list[str]
) -> None:
    """Write the changed files, remove obsolete units and start the timers."""
    for name in removed:
        timer = f"{jobs.PREFIX}{name}.timer"
        # Even if an interrupted run has removed the unit file, the timer stays loaded until the next daemon-reload.
        module.run_command(["systemctl", "disable", "--now", timer])
        for kind in ("timer", "service"):
            with contextlib.suppress(FileNotFoundError):
                os.unlink(os.path.join(module.params["unit_dir"], f"{jobs.PREFIX}{name}.{kind}"))
        with contextlib.suppress(FileNotFoundError):
            os.unlink(f"/var/lib/systemd/timers/stamp-{timer}")
    for path, text in desired_items.items():
        create_directories(os.path.dirname(path))
        if read_text(path) != text:
            replace_file(path, text, mode=0o644)
    run_systemctl(module, "daemon-reload")
    if timers := [f"{jobs.PREFIX}{name}.timer" for name in started]:
        run_systemctl(module, "enable", *timers)
        # A running timer keeps its old calendar until it is restarted.
        run_systemctl(module, "restart", *timers)


def select_initial_backups(wanted: list[BackupJob]) -> list[str]:
    """Return the jobs to start so that every repository of this host can restore the current state. Raises OperationError."""
    candidates = [job for job in wanted if job.kind == "pgbackrest"]
    if not candidates:
        return []
    context, names = contexts.load_backup_context(), []
    for problem in collector.collect_physical_backups(context).problems:
        covering = [job for job in candidates if problem.where in job.options.get("repositories", [problem.where])]
        if not covering or problem.severity != "critical" or problem.rule not in SOLVED_BY_A_BACKUP:
            continue
        job, member = covering[0], context.require_config_section("patroni")["member"]
        running = any(
            (collector.read_last_job_result(context, one.name) or {}).get("state") == "running" for one in covering
        )
        if not running and (
            job.where == "here"
            or not contexts.find_skip_reason(contexts.query_patroni_cluster(context), member, job.where)
        ):
            names.append(job.name)
    return list(dict.fromkeys(names))


def start_first_backup_job(module: AnsibleModule, name: str) -> None:
    """Start a job and wait a short time for its result. The backup of a large database continues in the background."""
    unit = f"{jobs.PREFIX}{name}.service"
    code, _out, _err = module.run_command(["timeout", str(FIRST_BACKUP_SECONDS), "systemctl", "start", unit])
    if code == TIMED_OUT:
        module.warn(f"The first backup is still running as {unit}. Run status.yml to see the result.")
    elif code:
        message = (collector.read_last_job_result(contexts.load_backup_context(), name) or {}).get(
            "message", f"see journalctl --unit={unit}"
        )
        module.fail_json(msg=f"The first backup failed: {message}")


def run(module: AnsibleModule) -> dict[str, object]:
    """Reconcile the units, unless in check mode, and return the module result."""
    params = module.params
    wanted = validate_jobs(module)
    existing = read_job_units(params["unit_dir"])
    desired_items = {
        os.path.join(params["unit_dir"], os.path.basename(path)): text
        for path, text in jobs.render_systemd_units(wanted, params["program"], params["writable"]).items()
    }
    desired_items[params["jobs_file"]] = jobs.render_jobs_file(
        wanted, read_job_creation_times(params["jobs_file"], wanted)
    )
    before = {path: read_text(path) for path in {*desired_items, *existing}}
    differing = [path for path, text in desired_items.items() if before[path] != text]
    names = [job.name for job in wanted]
    removed = sorted({parse_job_name(path) for path in existing} - set(names))
    units = {parse_job_name(path) for path in differing if path != params["jobs_file"]}
    known = {parse_job_name(path) for path in existing}
    started = sorted({*units, *find_inactive_jobs(module, [name for name in names if name in known])})
    changed = bool(differing or removed or started)
    if changed and not module.check_mode:
        apply_systemd_units(module, desired_items, removed, started)
    # In check mode, holdfast-backup and the stanza may not exist yet.
    first = select_initial_backups(wanted) if params["first_backup"] and not (module.check_mode and changed) else []
    for name in [] if module.check_mode else first:
        start_first_backup_job(module, name)
    gone = [path for path in existing if path not in desired_items]
    return {
        "changed": changed or bool(first),
        "first_backups": first,
        "added": sorted(set(names) - known),
        "changed_jobs": [name for name in started if name in known],
        "removed": removed,
        "diff": [
            {"before_header": path, "after_header": path, "before": before[path], "after": desired_items.get(path, "")}
            for path in [*differing, *gone]
        ],
    }


def main() -> None:
    """Run the module."""
    options = {
        "name": {"type": "str", "required": True},
        "kind": {"type": "str", "choices": list(jobs.KINDS), "required": True},
        "calendar": {"type": "str", "required": True},
        "where": {"type": "str", "choices": list(jobs.PLACEMENTS), "default": "here"},
        "delay": {"type": "int", "default": 300},
        "persistent": {"type": "bool", "default": True},
        "nice": {"type": "int", "default": 10},
        "io_class": {"type": "str", "choices": list(jobs.IO_CLASSES), "default": "best-effort"},
        "io_priority": {"type": "int", "default": 7},
        "rate": {"type": "str", "default": "0"},
        "timeout": {"type": "int", "default": 86400},
        "wait": {"type": "int", "default": 3600},
        "options": {"type": "dict", "default": {}},
    }
    module = AnsibleModule(
        argument_spec={
            "jobs": {"type": "list", "elements": "dict", "required": True, "options": options},
            "program": {"type": "path", "default": get_install_path("holdfast-backup")},
            "jobs_file": {"type": "path", "default": "/etc/holdfast/backup-jobs.json"},
            "first_backup": {"type": "bool", "default": False},
            "writable": {"type": "str", "default": ""},
            "unit_dir": {"type": "path", "default": "/etc/systemd/system"},
        },
        supports_check_mode=True,
    )
    try:
        module.exit_json(**run(module))
    except (OSError, OperationError) as error:
        module.fail_json(msg=f"{str(error).rstrip('.')}.")


if __name__ == "__main__":
    main()
