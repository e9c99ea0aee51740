# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run the queries for status.yml, check.yml and report.yml in one process per host, concurrently where possible."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

from ..apt import versions
from ..backup import context, destinations, overview
from ..backup.valkey.restore import STATE_FILE
from ..etcd import observe as etcd
from ..files.content import read_text
from ..findings import Finding, to_dict
from ..haproxy import route_probe, runtime
from ..haproxy.stats import parse_stats
from ..host_facts import installed_packages
from ..patroni import cluster, connection, preconditions
from ..patroni.rest import PatroniError
from ..pgbouncer import clients, local
from ..postgresql import checking as replication
from ..postgresql import observe, requirements
from ..postgresql.reader import find_driver
from ..postgresql.session import LOGIN
from ..programs import disk, folder
from ..refusal import Refusal
from ..running import Run
from ..tls import tls_probe
from ..valkey import checking, members
from ..valkey.connection import SENTINEL_ARGUMENTS, ValkeyError, argument_spec, need_library, server_argument_spec
from . import activity, host_state, member, operations, trends

Options = dict[str, Any]
Answer = dict[str, Any]
# These errors are clear without the exception type.
SELF_EXPLANATORY = (Refusal, PatroniError, ValkeyError, OSError)


@dataclass(frozen=True)
class Question:
    """A status query.

    `answer` receives a command runner and options validated against `arguments`, and may raise any exception.
    `is_alone` prevents concurrent execution for queries that temporarily change the process's effective user.
    """

    answer: Callable[[Run, Options], Answer]
    arguments: Mapping[str, Any] = field(default_factory=dict)
    is_alone: bool = False


def _reported(findings: list[Finding]) -> Answer:
    return {"findings": [to_dict(finding) for finding in findings]}


def _served(_run: Run, options: Options) -> Answer:
    return {"problems": tls_probe.problems(options["endpoints"], options["ca_cert"], {}, patience=0)}


def _haproxy(_run: Run, options: Options) -> Answer:
    try:
        return parse_stats(runtime.ask(options["socket"], "show stat", options["timeout"]))
    except OSError as error:
        raise Refusal(f"{options['socket']}: {error.strerror or error}") from error


def _pgbouncer(_run: Run, options: Options) -> Answer:
    return dict(local.read(options["socket"], options["user"], options["timeout"]))


def _backup(_run: Run, options: Options) -> Answer:
    host = context.load(options["config"])
    report = overview.report(host, deep=False)
    record = read_text(f"{host.backup_dir}/{STATE_FILE}") if host.backup_dir else ""
    return {**report, "findings": [*report["findings"], *map(to_dict, operations.evaluate_valkey(record))]}


def _etcd(_run: Run, options: Options) -> Answer:
    return {**(found := etcd.examine(options)), **_reported(found["findings"])}


def _patroni(_run: Run, options: Options) -> Answer:
    client = connection.client_of(options)
    found = cluster.parse_cluster(client.get("/cluster"))
    return {**observe.publish(client, found, options), **_reported(list(preconditions.check_patroni(found)))}


def _valkey(_run: Run, options: Options) -> Answer:
    need_library()
    return members.inspect_group(options) if options["sentinel_port"] else members.inspect(options)


def _shards(_run: Run, options: Options) -> Answer:
    need_library()
    return _reported(checking.inspect(options))


def _replication(_run: Run, options: Options) -> Answer:
    installed = versions.of_components(installed_packages(read_text("/var/lib/dpkg/status"))).get("patroni")
    lesser = (
        options["synchronous_mode"] == "quorum" and installed and not versions.features("patroni", installed)["quorum"]
    )
    desired = {**options, "synchronous_mode": "on"} if lesser else options
    return replication.run(desired, find_driver())[1]


def _programs(_run: Run, options: Options) -> Answer:
    return {name: folder.reported(disk.read_build(name)) for name in options["names"]}


TIMEOUT = {"type": "float", "default": 5}
# Each query accepts the same options as the corresponding standalone module.
QUESTIONS = {
    "host": Question(host_state.inspect, host_state.ARGUMENTS),
    "served": Question(
        _served,
        {
            "endpoints": {"type": "list", "elements": "dict", "required": True, "options": tls_probe.ENDPOINT},
            "ca_cert": {"type": "path", "required": True},
        },
    ),
    "haproxy": Question(
        _haproxy, {"socket": {"type": "path", "default": "/run/haproxy/admin.sock"}, "timeout": TIMEOUT}
    ),
    "pgbouncer": Question(
        _pgbouncer,
        {
            "socket": {"type": "path", "required": True},
            "user": {"type": "str", "default": ""},
            "timeout": TIMEOUT,
        },
        is_alone=True,
    ),
    "backup": Question(_backup, {"config": {"type": "path", "default": context.CONFIG}}),
    "destinations": Question(lambda _run, options: _reported(destinations.inspect(options)), destinations.ARGUMENTS),
    "programs": Question(_programs, {"names": {"type": "list", "elements": "str", "required": True}}),
    "clients": Question(
        lambda run, options: _reported(clients.inspect(run, options)), clients.ARGUMENTS, is_alone=True
    ),
    "member": Question(lambda _run, options: _reported(member.inspect(options)), member.ARGUMENTS),
    "requirements": Question(lambda _run, options: requirements.inspect(options), requirements.ARGUMENTS),
    "queries": Question(lambda _run, options: {**activity.current(options), **activity.bloat(options)}, LOGIN),
    "tuning": Question(lambda _run, options: {"parameters": member.tuned(options)}, LOGIN),
    "etcd": Question(_etcd, etcd.ARGUMENTS),
    "patroni": Question(_patroni, connection.argument_spec(**observe.MONITOR)),
    "valkey": Question(
        _valkey,
        {
            **server_argument_spec(),
            **argument_spec(),
            **SENTINEL_ARGUMENTS,
            "nodes": {"type": "list", "elements": "str"},
        },
    ),
    "routes": Question(lambda _run, options: route_probe.go_through(options), route_probe.ARGUMENTS),
    "replication": Question(_replication, replication.argument_spec()),
    "shards": Question(_shards, checking.ARGUMENTS),
    "trends": Question(lambda _run, options: trends.read(options), trends.ARGUMENTS),
}


def ask(run: Run, asked: Mapping[str, Mapping[str, Any]]) -> dict[str, Answer]:
    """Run the queries and return each one's `result` (empty on failure) and per-server `errors`.

    `asked` maps query names to shared `options` and `candidates`, a list of server-specific options. The first server to respond
    is used and reported in `answered_by`. Raises ValueError for invalid options.
    """
    spec = {name: {"type": "list", "elements": "dict", "options": QUESTIONS[name].arguments} for name in asked}
    whole = {name: [{**each["options"], **own} for own in each["candidates"]] for name, each in asked.items()}
    checked = ArgumentSpecValidator(spec).validate(whole)
    if checked.error_messages:
        raise ValueError("; ".join(checked.error_messages))
    tries = {
        name: {
            ":".join(map(str, own.values())): each for own, each in zip(asked[name]["candidates"], options, strict=True)
        }
        for name, options in checked.validated_parameters.items()
    }
    alone = {name: _ask(run, name, each) for name, each in tries.items() if QUESTIONS[name].is_alone}
    with ThreadPoolExecutor(max_workers=len(QUESTIONS)) as workers:
        beside = {name: workers.submit(_ask, run, name, each) for name, each in tries.items() if name not in alone}
    return {**alone, **{name: answer.result() for name, answer in beside.items()}}


def _ask(run: Run, name: str, tries: Mapping[str, Options]) -> Answer:
    """Return the first successful result. `tries` maps servers to their options."""
    errors: list[str] = []
    for server, options in tries.items():
        try:
            return {"answered_by": server, "errors": errors, "result": QUESTIONS[name].answer(run, options)}
        except Exception as error:
            # One failure must not discard the other results.
            said = str(error) if isinstance(error, SELF_EXPLANATORY) else f"{type(error).__name__}: {error}"
            text = " ".join(said.split())
            errors.append(text if server in text else f"{server}: {text}")
    return {"answered_by": "", "errors": errors, "result": {}}
