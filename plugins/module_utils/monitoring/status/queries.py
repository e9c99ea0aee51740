# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run the queries for status.yml, check.yml and report.yml in one process per host, concurrently where possible.

Each query imports its code when it is requested. Most hosts run few queries, and importing all of them takes longer than running those.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

from ...errors import OperationError
from ...health import Finding, finding_to_dict
from ...host.files.content import read_text
from ...host.process import run

Options = dict[str, Any]
QueryResult = dict[str, Any]
TIMEOUT = {"type": "float", "default": 5}


@dataclass(frozen=True)
class StatusQuery:
    """A status query.

    `execute` receives options validated against `arguments`, and may raise any exception.
    `is_exclusive` prevents concurrent execution for queries that temporarily change the process's effective user.
    """

    execute: Callable[[Options], QueryResult]
    arguments: Mapping[str, Any] = field(default_factory=dict)
    is_exclusive: bool = False


def _findings_to_result(findings: Iterable[Finding]) -> QueryResult:
    return {"findings": [finding_to_dict(finding) for finding in findings]}


def _build_host_query() -> StatusQuery:
    from . import host_state

    return StatusQuery(host_state.gather_host_state, host_state.ARGUMENTS)


def _build_served_query() -> StatusQuery:
    from ...host.tls import probe

    def execute(options: Options) -> QueryResult:
        return {"problems": probe.probe_servers(options["endpoints"], options["ca_cert"], {}, timeout=0)}

    endpoints = {"type": "list", "elements": "dict", "required": True, "options": probe.ENDPOINT_SPEC}
    return StatusQuery(execute, {"endpoints": endpoints, "ca_cert": {"type": "path", "required": True}})


def _build_haproxy_query() -> StatusQuery:
    from ...haproxy import runtime, stats

    def execute(options: Options) -> QueryResult:
        try:
            return stats.parse_stats(runtime.send_command(options["socket"], "show stat", options["timeout"]))
        except OSError as error:
            raise OperationError(f"{options['socket']}: {error.strerror or error}") from error

    return StatusQuery(execute, {"socket": {"type": "path", "default": "/run/haproxy/admin.sock"}, "timeout": TIMEOUT})


def _build_pgbouncer_query() -> StatusQuery:
    from ...pgbouncer import local_console

    return StatusQuery(
        lambda options: dict(local_console.read_pool_status(options["socket"], options["user"], options["timeout"])),
        {"socket": {"type": "path", "required": True}, "user": {"type": "str", "default": ""}, "timeout": TIMEOUT},
        is_exclusive=True,
    )


def _build_backup_query() -> StatusQuery:
    from ...backup.reporting import overview
    from ...backup.scheduling import context
    from ...backup.valkey.restore_planning import STATE_FILE
    from . import unfinished_operations

    def execute(options: Options) -> QueryResult:
        host = context.load_backup_context(options["config"])
        report = overview.build_report(host, deep=False)
        record = read_text(f"{host.backup_dir}/{STATE_FILE}") if host.backup_dir else ""
        unfinished = map(finding_to_dict, unfinished_operations.check_valkey_restore_finished(record))
        return {**report, "findings": [*report["findings"], *unfinished]}

    return StatusQuery(execute, {"config": {"type": "path", "default": context.CONFIG}}, is_exclusive=True)


def _build_destinations_query() -> StatusQuery:
    from ...backup.storage import destination_checks

    return StatusQuery(
        lambda options: _findings_to_result(destination_checks.check_destinations(options)),
        destination_checks.ARGUMENTS,
    )


def _build_programs_query() -> StatusQuery:
    from ...host.agents import installation
    from ...host.agents.observe import read_installed_helper

    return StatusQuery(
        lambda options: {
            name: installation.summarize_installed_helper(read_installed_helper(name)) for name in options["names"]
        },
        {"names": {"type": "list", "elements": "str", "required": True}},
    )


def _build_clients_query() -> StatusQuery:
    from ...pgbouncer import pool_inspection

    return StatusQuery(
        lambda options: _findings_to_result(pool_inspection.find_client_pooling_problems(run, options)),
        pool_inspection.ARGUMENTS,
        is_exclusive=True,
    )


def _build_member_query() -> StatusQuery:
    from . import postgresql_checks

    return StatusQuery(
        lambda options: _findings_to_result(postgresql_checks.check_local_server(options)),
        postgresql_checks.ARGUMENTS,
    )


def _build_requirements_query() -> StatusQuery:
    from ...postgresql import requirements

    return StatusQuery(requirements.check_host_requirements, requirements.ARGUMENTS)


def _build_queries_query() -> StatusQuery:
    from ...postgresql.admin_session import LOGIN_OPTIONS
    from . import activity

    return StatusQuery(
        lambda options: {**activity.read_sql_activity(options), **activity.estimate_bloat(options)}, LOGIN_OPTIONS
    )


def _build_tuning_query() -> StatusQuery:
    from ...postgresql.admin_session import LOGIN_OPTIONS
    from . import postgresql_checks

    return StatusQuery(lambda options: {"parameters": postgresql_checks.read_tuned_parameters(options)}, LOGIN_OPTIONS)


def _build_imports_query() -> StatusQuery:
    from ...postgresql.admin_session import LOGIN_OPTIONS, build_local_client
    from ...postgresql_import.status import read_import_status

    return StatusQuery(
        lambda options: {
            "work": [{"text": one.summary_line} for one in read_import_status(build_local_client(options))]
        },
        LOGIN_OPTIONS,
    )


def _build_etcd_query() -> StatusQuery:
    from ...etcd import observe

    def execute(options: Options) -> QueryResult:
        return {**(found := observe.check_cluster_health(options)), **_findings_to_result(found["findings"])}

    return StatusQuery(execute, observe.ARGUMENTS)


def _build_patroni_query() -> StatusQuery:
    from ...patroni import cluster, connection, preconditions
    from ...postgresql import cluster_info

    def execute(options: Options) -> QueryResult:
        client = connection.create_client(options)
        found = cluster.parse_cluster(client.get("/cluster"))
        return {
            **cluster_info.build_cluster_info(client, found, options),
            **_findings_to_result(preconditions.check_paused_or_scheduled(found)),
        }

    return StatusQuery(execute, connection.build_argument_spec(**cluster_info.MONITOR_OPTIONS))


def _build_valkey_query() -> StatusQuery:
    from ...valkey import connection, member_status

    def execute(options: Options) -> QueryResult:
        connection.require_client_library()
        inspect = member_status.inspect_sentinel_group if options["sentinel_port"] else member_status.inspect_cluster
        return inspect(options)

    login = {
        **connection.build_server_argument_spec(),
        **connection.build_argument_spec(),
        **connection.SENTINEL_ARGUMENTS,
    }
    return StatusQuery(execute, {**login, "nodes": {"type": "list", "elements": "str"}})


def _build_shards_query() -> StatusQuery:
    from ...valkey import connection, replication_check

    def execute(options: Options) -> QueryResult:
        connection.require_client_library()
        return _findings_to_result(replication_check.check_from_module_params(options))

    return StatusQuery(execute, replication_check.ARGUMENTS)


def _build_routes_query() -> StatusQuery:
    from ...haproxy import route_probe

    return StatusQuery(route_probe.probe_routes, route_probe.ARGUMENTS)


def _build_replication_query() -> StatusQuery:
    from ...host.apt import versions
    from ...host.facts import parse_installed_packages
    from ...postgresql import replication_check

    def execute(options: Options) -> QueryResult:
        packages = parse_installed_packages(read_text("/var/lib/dpkg/status"))
        installed = versions.parse_component_versions(packages).get("patroni")
        lacks_quorum = installed and not versions.detect_supported_features("patroni", installed)["quorum"]
        if options["synchronous_mode"] == "quorum" and lacks_quorum:
            options = {**options, "synchronous_mode": "on"}
        return replication_check.run_replication_check(options)[1]

    return StatusQuery(execute, replication_check.build_argument_spec())


def _build_trends_query() -> StatusQuery:
    from . import trends

    return StatusQuery(trends.fetch_metric_trends, trends.ARGUMENTS)


# The function _build_NAME_query defines the query NAME. Each query accepts the same options as its standalone module.
QUERIES = {
    name.removeprefix("_build_").removesuffix("_query"): build
    for name, build in globals().items()
    if name.startswith("_build_")
}


def run_queries(requests: Mapping[str, Mapping[str, Any]]) -> dict[str, QueryResult]:
    """Run the queries and return each one's `result` (empty on failure) and per-server `errors`.

    `requests` maps query names to shared `options` and `candidates`, a list of server-specific options. The first server to respond
    is used and reported in `answered_by`. Raises ValueError for invalid options.
    """
    queries = {name: QUERIES[name]() for name in requests}
    spec = {name: {"type": "list", "elements": "dict", "options": queries[name].arguments} for name in requests}
    merged = {name: [{**each["options"], **own} for own in each["candidates"]] for name, each in requests.items()}
    checked = ArgumentSpecValidator(spec).validate(merged)
    if checked.error_messages:
        raise ValueError("; ".join(checked.error_messages))
    candidates = {
        name: {
            ":".join(map(str, own.values())): each
            for own, each in zip(requests[name]["candidates"], options, strict=True)
        }
        for name, options in checked.validated_parameters.items()
    }
    exclusive = {
        name: _query_servers_until_success(queries[name], each)
        for name, each in candidates.items()
        if queries[name].is_exclusive
    }
    with ThreadPoolExecutor(max_workers=len(QUERIES)) as workers:
        concurrent = {
            name: workers.submit(_query_servers_until_success, queries[name], each)
            for name, each in candidates.items()
            if name not in exclusive
        }
    return {**exclusive, **{name: future.result() for name, future in concurrent.items()}}


def _query_servers_until_success(query: StatusQuery, candidates: Mapping[str, Options]) -> QueryResult:
    """Return the first successful result. `candidates` maps servers to their options."""
    errors: list[str] = []
    for server, options in candidates.items():
        try:
            return {"answered_by": server, "errors": errors, "result": query.execute(options)}
        except Exception as error:
            # One failure must not discard the other results. The collection's own errors are clear without their type.
            is_clear = isinstance(error, OSError) or type(error).__module__.startswith("ansible_collections.")
            message = str(error) if is_clear else f"{type(error).__name__}: {error}"
            text = " ".join(message.split())
            errors.append(text if server in text else f"{server}: {text}")
    return {"answered_by": "", "errors": errors, "result": {}}
