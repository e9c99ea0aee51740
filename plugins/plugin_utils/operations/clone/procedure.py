# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of clone.yml. No I/O."""

from __future__ import annotations

from dataclasses import asdict

from ....module_utils.pgbackrest.clone import CloneOptions
from ....module_utils.pgbackrest.restore_state import DONE, parse_member_facts
from ...model.schema import pick_keys
from ..framework import Context, OperatorMessage, Procedure, Stage
from ..restore_postgresql.planner import find_most_advanced_member
from ..restore_postgresql.preconditions import raise_if_problems
from ..restore_postgresql.procedure import restore_cluster, wait_for_members
from ..restore_postgresql.steps import inspect_members, parse_repository_time, report_copies
from ..shared_steps import probe_hosts
from . import preconditions, steps


def run(context: Context) -> Procedure:
    """Validate the request and the source before the playbook deploys anything, then restore the source's backup."""
    given, name = context.options["clone_source"], context.plan["name"]
    raise_if_problems([*preconditions.check_clone_source(given, name), *preconditions.check_clone_options(context)])
    time = parse_repository_time(context)
    source = {"path": f"/{given['cluster_name']}", **given, "number": 1}
    probes = yield probe_hosts(context.hosts)
    scopes = {probes[member].get("patroni", {}).get("scope") for member in context.groups["postgresql"]}

    # An interrupted restore leaves an incomplete data directory.
    context = yield Stage("inspect", {"skip_rules": ["postgresql_data_dir"] if scopes == {name} else []})
    members = [parse_member_facts(result["host"]) for result in (yield inspect_members(context.hosts, {})).values()]
    repositories = context.plan["pgbackrest"]["repositories"]
    raise_if_problems(
        [*preconditions.check_hosts_empty(members), *preconditions.check_source_repository(repositories, source, {})]
    )
    # pgBackRest cannot read an earlier state reliably, and would need the SFTP key in a file that the clone's SQL could read.
    is_downloaded = bool(time) or source["type"] == "sftp"
    readable = {
        **pick_keys(source, "cluster_name", "number", "encrypt", "passphrase"),
        "type": "disk",
        "path": steps.STAGING_DIRECTORY,
    }
    readable, reader = (readable, find_most_advanced_member(members)) if is_downloaded else (source, context.hosts[0])
    if is_downloaded:
        results = yield steps.download_source([reader], source, time)
        yield from report_copies(results.values(), check_mode=context.check_mode)
    if not (is_downloaded and context.check_mode):
        (preview,) = (yield steps.preview_source_backup([reader], readable)).values()
        raise_if_problems(preconditions.check_source_repository([], source, preview))
        yield OperatorMessage(preview["summary"], announces_change=True)
    is_cloning = any(member.state.phase != DONE and "source" in member.state.request for member in members)

    context = yield Stage("restore", {"is_new": not (is_cloning or any(one.system_identifier for one in members))})
    if context.check_mode:
        return
    pgbackrest, sql = context.plan["pgbackrest"], context.options["clone_sql"]
    clone = CloneOptions(
        source["cluster_name"], sql, pgbackrest["spool_dir"], pgbackrest["restore_process_max"], readable
    )
    # The first download preceded the postgres user, and a resumed restore may run on another host.
    download = (lambda host: steps.download_source([host], source, time)) if is_downloaded else None
    work = yield from restore_cluster(context, context.options["restore_unfinished"], clone, download)
    recovery_point = yield from wait_for_members(context, work)

    context = yield Stage("finish")
    yield steps.finish_clone(work.to_finish, {"restore": asdict(work.state)})
    yield steps.delete_download(context.hosts if is_downloaded else [])
    applications = "Export the clone's passwords and certificates with endpoints.yml or secrets.yml."
    yield OperatorMessage({"postgresql": f"{clone.source} as of {recovery_point}", "applications": applications})
