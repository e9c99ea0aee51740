# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Report the operations whose progress records show that they are unfinished. No I/O."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ...backup.valkey import restore_planning as valkey
from ...errors import OperationError
from ...health import Finding
from ...pgbackrest import restore_state as restore
from ...postgresql_upgrade import stages as upgrade

# The progress records on a host, by playbook. That of restore_valkey.yml is in backup_dir, and the backup query reads it.
RECORDS = {
    "restore_postgresql": "/var/lib/holdfast/restore/state.json",
    "upgrade_postgresql": "/var/lib/holdfast/upgrade/state.json",
    "disaster_recovery": "/etc/holdfast/recovery.json",
    "upgrade_release": "/etc/holdfast/upgrading",
}


def check_unfinished_operations(
    hosts: Iterable[Mapping[str, Any]], *, only_blocking: bool = False
) -> Iterator[Finding]:
    """Yield a finding for each unfinished operation. Each host has a `name`, and `records` with the text of its files in RECORDS.

    only_blocking omits a restore whose members are all running, and an OS upgrade, which needs a switchover to finish.
    """
    found: dict[str, dict[str, str]] = {playbook: {} for playbook in RECORDS}
    for host in hosts:
        for playbook, text in host.get("records", {}).items():
            found[playbook][host["name"]] = text
    # The restore is a part of the recovery, and must not be finished separately.
    if found["disaster_recovery"]:
        del found["restore_postgresql"]
    if only_blocking:
        del found["upgrade_release"]
    for playbook, texts in found.items():
        try:
            names, operation, command = _describe_pending_operation(playbook, texts, only_blocking=only_blocking)
        except (ValueError, TypeError, KeyError):
            names, operation, command = (
                list(texts),
                f"An operation with an unreadable {RECORDS[playbook]}",
                f"{playbook}.yml",
            )
        if names:
            yield _build_unfinished_finding(", ".join(names), operation, command)


def check_valkey_restore_finished(record: str) -> Iterator[Finding]:
    """Yield a finding if the text of the Valkey restore's state file, which may be empty, shows that it is unfinished."""
    try:
        state = valkey.parse_state(json.loads(record)) if record else None
    except (ValueError, OperationError):
        yield _build_unfinished_finding(
            "valkey", f"A restore with an unreadable {valkey.STATE_FILE}", "restore_valkey.yml"
        )
        return
    if state and (operation := valkey.describe_unfinished_restore(state)):
        option = "restore_action=rollback" if state.returning else "restore_unfinished=resume"
        yield _build_unfinished_finding("valkey", operation, f"restore_valkey.yml with {option}")


def _build_unfinished_finding(where: str, operation: str, command: str) -> Finding:
    remedy = f"If no playbook is running, finish the operation with {command}."
    return Finding(
        "operation_unfinished", "critical", where, f"{operation} is unfinished", "a finished operation", remedy
    )


def _describe_pending_operation(
    playbook: str, texts: Mapping[str, str], *, only_blocking: bool
) -> tuple[list[str], str, str]:
    """Return the hosts on which the operation is unfinished, its description, and the command that finishes it."""
    names = list(texts)
    if playbook == "restore_postgresql" and texts:
        # Only all records together show whether a restore is finished, because a host may have been down when it ended.
        state = restore.find_unfinished_restore(
            [restore.MemberFacts(name, restore.RestoreState(**json.loads(texts[name]))) for name in names]
        )
        if state and not (only_blocking and state.phase == restore.SERVING):
            return (
                names,
                f"Restore {state.id} to {restore.describe_recovery_target(state.request)}",
                restore.describe_resume_command(state),
            )
        names = []
    elif playbook == "upgrade_postgresql":
        states = {name: json.loads(text) for name, text in texts.items()}
        if names := [name for name, state in states.items() if "rolling_back" in state]:
            return names, "The rollback of an upgrade", f"{playbook}.yml with upgrade_action=rollback"
        names = [name for name, state in states.items() if upgrade.is_upgrading(state)]
    return names, f"A run of {playbook}.yml", f"{playbook}.yml with the same options"
