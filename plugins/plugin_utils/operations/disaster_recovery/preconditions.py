# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The conditions for a disaster recovery. Each function yields the problems that it finds. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..framework import Context, Values
from ..restore_postgresql.steps import build_recovery_target

# The options of the included playbooks that make no sense on empty hosts, with their defaults.
FIXED_OPTIONS = {
    "restore_action": "restore",
    "restore_delta": False,
    "restore_flush_valkey": False,
    "restore_unfinished": "fail",
    "confirm_new_cluster": "",
}


def check_recovery_options(context: Context) -> Iterator[str]:
    """Check the options and the inventory."""
    name = context.plan["name"]
    if missing := [host for host in context.managed_hosts if host not in context.hosts]:
        yield f"Disaster recovery requires all hosts, but this run excludes {', '.join(missing)}. Remove --limit."
    if not context.plan["archiving"]:
        yield "The inventory has no backup repository. Set pgbackrest_repositories, or add a host to the backup group."
    if context.options["confirm_restore"] != name and not context.check_mode:
        yield f"The original cluster must be permanently shut down. To continue, add -e confirm_restore={name}."
    if context.options["restore_repository_paths"] and not context.options["restore_repository_time"]:
        yield "restore_repository_paths applies only together with restore_repository_time."
    for option, default in FIXED_OPTIONS.items():
        if context.options[option] != default:
            yield f"{option} does not apply to disaster recovery. Remove it."


def check_hosts_empty(options: Values, hosts_with_data: Mapping[str, Sequence[str]], earlier: Values) -> Iterator[str]:
    """Check that the hosts are empty, or that this run continues the recovery in the record `earlier`."""
    for engine in ("PostgreSQL", "Valkey"):
        if not earlier and (hosts := hosts_with_data[engine.lower()]):
            yield (
                f"Expected empty hosts, but found {engine} data on {', '.join(hosts)}. "
                f"To replace that data, use restore_{engine.lower()}.yml."
            )
    if (
        "postgresql" in earlier
        and hosts_with_data["postgresql"]
        and earlier["request"] != build_recovery_target(options)
    ):
        used = " ".join(f"restore_{name}={value}" for name, value in earlier["request"].items() if value)
        yield f"PostgreSQL was already recovered with {used}. Complete the recovery with the same options."


def check_backups_restorable(previews: Mapping[str, Values]) -> Iterator[str]:
    """Check that the original cluster is gone, that every repository is readable, and that one has a suitable backup."""
    is_fatal = any("unreadable" in preview or "in_use" in preview for preview in previews.values())
    if is_fatal or not any("summary" in preview for preview in previews.values()):
        yield from (f"{host}: {preview['problem']}." for host, preview in previews.items() if preview.get("problem"))
