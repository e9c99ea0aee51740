# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of disaster_recovery.yml. No I/O.

Until the recovery is complete, the PostgreSQL and Valkey hosts keep a record of it. The record has the `request`, the
`valkey_backup` that was chosen, and the recovery point under the name of each engine that has been restored.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ....module_utils.errors import OperationError
from ....module_utils.formatting import format_count
from ...model.cluster import select_backup_host
from ..framework import Context, OperatorMessage, Procedure, Stage, Step, Values, join_sentences
from ..restore_postgresql import steps as restore_steps
from ..restore_postgresql.preconditions import raise_if_problems
from ..restore_postgresql.procedure import restore_cluster, wait_for_members
from ..shared_steps import probe_hosts
from . import preconditions, steps


def run(context: Context) -> Procedure:
    """Validate the hosts and the backups, then restore each engine once the playbook has deployed it."""
    options, members, is_preview = context.options, context.groups["postgresql"], context.check_mode
    probes = yield probe_hosts(context.hosts)
    with_data = {engine: _list_hosts_with_data(context, probes, engine) for engine in ("etcd", "postgresql", "valkey")}
    earlier = {key: value for probe in probes.values() for key, value in probe.get("recovery", {}).items()}
    raise_if_problems(
        [*preconditions.check_recovery_options(context), *preconditions.check_hosts_empty(options, with_data, earlier)]
    )
    # An engine whose hosts were lost again starts over.
    record = {key: value for key, value in earlier.items() if with_data.get(key.removesuffix("_backup"))}
    record["request"] = restore_steps.build_recovery_target(options)
    has_valkey_backups = (
        context.groups.get("valkey") and context.plan["backup"]["has_file_backups"] and options["recovery_valkey"]
    )
    needs_postgresql, needs_valkey = "postgresql" not in record, bool(has_valkey_backups) and "valkey" not in record
    backup_host = select_backup_host(context.groups, ())
    readers = list(dict.fromkeys([members[0], *context.list_group_hosts("backup")]))
    is_copy_pending = yield from _copy_earlier_backups(context, readers if needs_postgresql else [])

    context = yield Stage(
        "check_backups", {"skip_rules": _list_skipped_preflight_rules(bool(earlier), bool(with_data["etcd"]))}
    )
    if needs_postgresql and not is_copy_pending:
        arguments = steps.build_restore_preview_args(context.plan, options, [probes[name] for name in members])
        previews = yield steps.preview_restore(readers, arguments)
        raise_if_problems(preconditions.check_backups_restorable(previews))
        for preview in previews.values():
            if "summary" in preview:
                yield OperatorMessage(preview["summary"])

    pauses_backups = (needs_postgresql or needs_valkey) and not is_preview
    context = yield Stage("begin", {"pauses_backups": pauses_backups})
    if needs_valkey and "valkey_backup" not in record and not is_preview:
        for result in (yield steps.fetch_valkey_backup(backup_host)).values():
            if "output" in result:
                record["valkey_backup"] = result["output"]
    yield _save_recovery_record(context, record)

    context = yield Stage("restore_postgresql")
    # A recovery never replaces data, so a rerun can only mean to resume. The report says so.
    work = (yield from restore_cluster(context, "auto")) if needs_postgresql and not is_preview else None

    context = yield Stage("restore_valkey")
    if needs_valkey and not is_preview:
        for result in (yield steps.restore_valkey(backup_host, record)).values():
            if "key_count" in result:
                keys, moment = format_count(result["key_count"], "key"), record["valkey_backup"]["moment"]
                record["valkey"] = f"{keys} as of {moment} (backup {result['label']})"
    yield _save_recovery_record(context, record)

    context = yield Stage("wait_for_replicas")
    if work:
        record["postgresql"] = {"point": (yield from wait_for_members(context, work)), "restore": {"id": work.state.id}}
    yield _save_recovery_record(context, record)

    context = yield Stage("finish")
    if failed := ", ".join(name for name in context.managed_hosts if name not in context.hosts):
        raise OperationError(f"The recovery failed on {failed}", "Fix the error above, then rerun the playbook")
    if not is_preview:
        yield restore_steps.mark_restore_finished(members, {"restore": record["postgresql"]["restore"]})
        report = _summarize_recovery(record, bool(work and work.to_restore))
        engines = (f"PostgreSQL was recovered to {report['postgresql']}.", f"Valkey: {report['valkey']}.")
        yield OperatorMessage(report, summary=join_sentences(*engines, *report["warnings"], report["applications"]))
    yield steps.delete_recovery_record(context.hosts)


def _copy_earlier_backups(context: Context, hosts: Sequence[str]) -> Procedure:
    """Apply restore_repository_time, and return whether check mode has left a destination empty."""
    time, results = restore_steps.parse_repository_time(context), list[Values]()
    # Hosts can share a bucket, so they take turns.
    for host in hosts if time else ():
        results += (yield steps.copy_earlier_backups([host], time)).values()
    return (yield from restore_steps.report_copies(results, check_mode=context.check_mode)) and context.check_mode


def _list_hosts_with_data(context: Context, probes: Mapping[str, Values], engine: str) -> list[str]:
    return [
        host
        for host in context.list_play_hosts(engine)
        if any(one.get("populated") or one.get("version") for one in probes[host].get(f"{engine}_dirs", ()))
    ]


def _list_skipped_preflight_rules(is_resumed: bool, has_etcd_data: bool) -> list[str]:
    # A surviving backup host still lists the lost secrets. Once etcd is running, its CA must not be replaced.
    rules = ["recovery_unfinished", "missing_secret", *([] if has_etcd_data else ["ca_mismatch"])]
    # An interrupted restore leaves an incomplete data directory.
    return [*rules, "postgresql_data_dir"] if is_resumed else rules


def _save_recovery_record(context: Context, record: Values) -> Step:
    return steps.save_recovery_record(sorted(context.list_play_hosts("postgresql", "valkey")), record)


def _summarize_recovery(record: Values, has_restored: bool) -> Values:
    note = "" if has_restored else ". Restored by an earlier run; this run kept the current data"
    return {
        "postgresql": f"{record['postgresql']['point']}{note}",
        "valkey": record.get("valkey", "not restored"),
        "warnings": record.get("valkey_backup", {}).get("warnings", []),
        "applications": "Applications keep their passwords and certificates. If addresses have changed, run endpoints.yml.",
    }
