# SPDX-License-Identifier: Apache-2.0
"""Export host state and locally evaluated check.yml rules as Prometheus metrics.

The agent runs continuously without a controller. Every host reports its own state. Cluster-wide checks run only on the Patroni leader,
the etcd leader and the first healthy Valkey primary. Node exporter reads the metrics file, and holdfast-check reads the findings file.
"""

from __future__ import annotations

import contextlib
import glob
import json
import os
import signal
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd import client as etcd_client
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd import cluster as etcd
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.observe import read_cluster_state
from ansible_collections.holdfast.persistence.plugins.module_utils.haproxy.route_probe import RouteProber
from ansible_collections.holdfast.persistence.plugins.module_utils.haproxy.runtime import send_command
from ansible_collections.holdfast.persistence.plugins.module_utils.haproxy.stats import parse_stats
from ansible_collections.holdfast.persistence.plugins.module_utils.health import Finding, finding_to_dict
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files.content import (
    create_directories,
    replace_file,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import tick_at_fixed_rate
from ansible_collections.holdfast.persistence.plugins.module_utils.host.process import run
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress import progress_file
from ansible_collections.holdfast.persistence.plugins.module_utils.host.prometheus import Sample, render_exposition_text
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.metrics import (
    check_owner,
    filesystems,
    samples,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.metrics.families import HOST_METRICS
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import (
    activity,
    cluster_checks,
    cluster_status,
    host_inspection,
    postgresql_checks,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import agent, fencing
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import cluster as patroni
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import PatroniClient, PatroniError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer import local_console as pgbouncer
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import replication_check as replication
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import SqlClient
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.replication_reader import (
    read_server_state,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import replication_check as shards
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import parse_connection_options
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.health_rules import HealthLimits
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host.socket_client import SocketClient
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.node_options import (
    NODE_OPTIONS,
    parse_declared_node,
    parse_endpoints,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    parse_cluster_nodes,
    parse_info,
)

SETTINGS = "/etc/holdfast/holdfast-metrics.json"
# Read by holdfast-check.
FINDINGS = "/run/holdfast-metrics/findings.json"
GUARD_RECORD = "/run/patroni-guard/record.json"
RUN_LOCK = "/run/holdfast/run.lock"
# A playbook renews its run lock every 10 s. The lock is stale after this many seconds (see the run_lock module).
STALE_SECONDS = 60
# Renewed with the run lock, for as long as each disruption lasts.
DISRUPTIONS = "/run/holdfast/disruptions"
COMMAND_SECONDS = 10
QUERY_SECONDS = 3.0
# Collection intervals in cycles. Readers that need handshakes or subprocesses run less often.
OFTEN, SELDOM, RARELY = 1, 3, 30
# Each local Valkey server has a separate reader, named with this prefix and its port, so a loading server does not hide the others.
VALKEY_READER_PREFIX = "valkey "
# Raised by malformed responses. Their messages are meaningless without context.
FORMAT_ERRORS = (AttributeError, LookupError, TypeError)
NODE_DEFAULTS = {name: option.get("default") for name, option in NODE_OPTIONS.items()}
Results = dict[str, Any]
run_with_timeout = partial(run, seconds=COMMAND_SECONDS)


def read_optional_json(path: str, default: Any) -> Any:
    """Parse a JSON file, or return `default` if it does not exist."""
    try:
        return read_json(path)
    except FileNotFoundError:
        return default


def read_run_lock() -> dict[str, str]:
    """Return the lock record of a playbook that is running or started within the last minute, or an empty dict."""
    for path in (RUN_LOCK, f"{RUN_LOCK}.begun"):
        with contextlib.suppress(FileNotFoundError):
            if abs(time.time() - os.stat(path).st_mtime) < STALE_SECONDS:
                return read_optional_json(path, {})
    return {}


def read_planned_disruptions() -> dict[str, float]:
    """Return the start time of each disruption that is in progress or ended within the last minute, by file name."""
    paths = glob.glob(f"{DISRUPTIONS}/*")
    current = [path for path in paths if abs(time.time() - os.stat(path).st_mtime) < STALE_SECONDS]
    return {os.path.basename(path): read_optional_json(path, 0) for path in current}


def read_haproxy_stats(path: str) -> Results:
    """Return HAProxy statistics from the admin socket, or an error result."""
    try:
        return {"error": "", **parse_stats(send_command(path, "show stat", QUERY_SECONDS))}
    except OSError as error:
        return {"error": f"{path}: {error.strerror or error}", "frontends": {}, "backends": {}}


def read_pgbouncer_pools(path: str) -> Results:
    """Return PgBouncer's pools, or an error result."""
    try:
        return pgbouncer.read_pool_status(path, "", QUERY_SECONDS)
    except OperationError as error:
        return {"error": str(error), "version": "", "pools": [], "databases": []}


def list_postgresql_readers(
    settings: Mapping[str, Any], answers: Results
) -> Iterator[tuple[str, int, Callable[[], Any]]]:
    """Yield the readers that inspect the local PostgreSQL server."""

    def read_if_running(read: Callable[[Mapping[str, Any]], Results]) -> Results | None:
        # A server that is down has its own alert, and waiting for it again would delay the other readers.
        server = answers.get("postgresql")
        return read(settings["audit"]) if server and server.error is None else None

    yield (
        "member",
        RARELY,
        lambda: [finding_to_dict(finding) for finding in postgresql_checks.check_local_server(settings["audit"])],
    )
    yield "activity", SELDOM, partial(read_if_running, partial(activity.read_sql_activity, texts=False))
    yield "bloat", RARELY, partial(read_if_running, activity.estimate_bloat)


def select_valkey_results(answers: Results) -> list[tuple[int, Any]]:
    """Return the results from the local Valkey servers."""
    return [answer for name, answer in answers.items() if name.startswith(VALKEY_READER_PREFIX)]


def check_valkey_shards(desired: Mapping[str, Any], answers: Results) -> list[Results] | None:
    """Return the cluster-wide Valkey findings, or None if another host runs the check."""
    options = parse_connection_options({**desired, "tls": True, "timeout": 5})
    declared = [parse_declared_node({**NODE_DEFAULTS, **node}) for node in desired["nodes"]]
    servers = [found for _port, found in select_valkey_results(answers) if found]
    if options.sentinel_port:
        is_owner = check_owner.should_run_sentinel_checks(found[0] for found in servers)
    else:
        is_owner = check_owner.should_run_valkey_shard_checks(found[2] for found in servers)
    if not is_owner:
        return None
    findings = shards.check_replication_health(
        declared, options, HealthLimits(replicas=desired["replicas"]), parse_endpoints(desired.get("balancers", ()))
    )
    return [finding_to_dict(finding) for finding in findings]


class ComponentReaders:
    """Readers for each host component. Any reader may raise an exception. `answers` contains the results of earlier readers."""

    def __init__(self, settings: Mapping[str, Any], answers: Results) -> None:
        self._settings, self._answers = settings, answers
        self._keys: Any = None

    def list_readers(self) -> Iterator[tuple[str, int, Callable[[], Any]]]:
        """Yield (name, interval in cycles, reader) for each local component, in dependency order."""
        has = self._settings.get
        read_units = partial(host_inspection.read_systemd_unit_states, run_with_timeout, self._settings["units"])
        yield "units", OFTEN, read_units
        yield "operation", OFTEN, read_run_lock
        yield "disruptions", OFTEN, read_planned_disruptions
        yield "work", OFTEN, progress_file.list_running_operations
        yield "disks", OFTEN, lambda: list(filesystems.measure_root_only_mounts())
        yield "host", RARELY, self.read_host_status
        yield "firewall", SELDOM, partial(host_inspection.is_firewall_unloaded, run_with_timeout)
        if has("vip"):
            yield "addresses", OFTEN, partial(host_inspection.read_ip_addresses, run_with_timeout)
        if has("patroni"):
            yield "patroni", OFTEN, self.read_patroni_state
        if has("balancer"):
            yield "haproxy", OFTEN, partial(read_haproxy_stats, self._settings["balancer"]["haproxy"])
            yield "pgbouncer", OFTEN, partial(read_pgbouncer_pools, self._settings["balancer"]["pgbouncer"])
            yield "routes", SELDOM, self.probe_balancer_ports
        if has("postgresql"):
            yield "postgresql", OFTEN, self.read_postgresql_state
            yield "replication", SELDOM, self.check_replication
            yield from list_postgresql_readers(self._settings["postgresql"], self._answers)
            yield "guard", OFTEN, partial(read_optional_json, GUARD_RECORD, {})
        if has("fencing"):
            yield "fencing", OFTEN, self.has_fencing_vote
        if has("etcd"):
            yield "etcd", SELDOM, self.check_etcd
        if has("valkey"):
            for port, path in self._settings["valkey"]["servers"]:
                yield f"{VALKEY_READER_PREFIX}{port}", OFTEN, partial(self.read_valkey_state, port, path)
            yield "shards", SELDOM, partial(check_valkey_shards, self._settings["valkey"], self._answers)
        if has("backup"):
            yield "backup", SELDOM, partial(read_optional_json, self._settings["backup"], None)

    def read_host_status(self) -> Results:
        """Return the certificates and any sources of automatic service restarts."""
        held = (
            host_inspection.find_auto_restart_triggers(run_with_timeout, self._settings["units"])
            if self._settings["held"]
            else []
        )
        return {
            "certificates": host_inspection.read_certificate_expiries(run_with_timeout, self._settings["certificates"]),
            "restarted_by": held,
        }

    def read_patroni_state(self) -> Results:
        """Return the cluster state from the first member that responds, trying the local member first."""
        access, problem = self._settings["patroni"], ""
        for url in access["urls"]:
            try:
                client = PatroniClient(url, access["ca_cert"], access["client_cert"], QUERY_SECONDS)
                cluster = patroni.parse_cluster(client.get("/cluster"))
                return {"cluster": cluster, "config": client.get("/config")}
            except PatroniError as error:
                problem = str(error)
        raise OperationError(problem)

    def probe_balancer_ports(self) -> list[Results]:
        """Return the responding member and latency for each port on this balancer."""
        options = self._settings["balancer"]["routes"]
        probe = RouteProber(options)
        return [probe.probe_port((self._settings["host"], port))[0] for port in options["ports"]]

    def read_postgresql_state(self) -> Any:
        """Return the state of this host's server."""
        desired = self._settings["postgresql"]
        client = SqlClient(
            desired["socket"],
            desired["port"],
            parameters={"application_name": "holdfast-metrics"},
            settings={"statement_timeout": "5s", "lock_timeout": "1s", "default_transaction_read_only": "on"},
            connect_timeout=QUERY_SECONDS,
        )
        return read_server_state(self._settings["host"], client)

    def check_replication(self) -> Results | None:
        """Run the cluster-wide replication check. Return None if this host is not the leader."""
        known = self._answers.get("patroni")
        if not known or not check_owner.should_run_postgresql_checks(known["cluster"], self._settings["host"]):
            return None
        desired = {**replication.get_default_thresholds(), **self._settings["postgresql"]["check"]}
        _found, result = replication.run_replication_check(desired)
        return result

    def has_fencing_vote(self) -> bool:
        """Return whether this host votes to power the primary's host off."""
        if self._keys is None:
            with open(agent.CONFIG_PATH, encoding="utf-8") as stream:
                self._keys = agent.connect_to_etcd_keyspace(yaml.safe_load(stream), QUERY_SECONDS)
        try:
            return self._keys.get(fencing.VOTES + self._settings["host"]) is not None
        except etcd_client.EtcdError:
            # Reload passwords and certificates on the next attempt.
            self._keys = None
            raise

    def check_etcd(self) -> list[Results] | None:
        """Return the cluster-wide etcd findings, or None if this host is not the etcd leader."""
        desired = self._settings["etcd"]
        client = etcd_client.EtcdClient(
            etcd_client.parse_connection_options({**desired["connection"], "timeout": QUERY_SECONDS})
        )
        try:
            own = client.send_to_member(desired["own"], "/v3/maintenance/status")
        except etcd_client.EtcdError:
            return None
        if own.get("leader") != own["header"]["member_id"]:
            return None
        try:
            cluster = read_cluster_state(client, has_user=True)
        except etcd_client.EtcdError as error:
            return [finding_to_dict(etcd.build_unreachable_finding(error))]
        return [finding_to_dict(finding) for finding in etcd.check_health(cluster, desired["quota"], ())]

    def read_valkey_state(self, port: int, path: str) -> tuple[int, Any]:
        """Return (port, (INFO, cluster state, view)) for a local server, or (port, None) if it is down, unresponsive or loading."""
        try:
            server = SocketClient(path, QUERY_SECONDS)
        except (ConnectionRefusedError, BlockingIOError):
            # BlockingIOError means that a hung server's listen backlog is full.
            return port, None
        try:
            server.login(self._settings["valkey"]["username"], [self._settings["valkey"]["password"]])
            info = parse_info(server.run_command("INFO"))
            if self._settings["valkey"].get("sentinel_port"):
                return port, (info,) if info["loading"] == "0" else None
            state = parse_info(server.run_command("CLUSTER", "INFO"))["cluster_state"]
            return port, (info, state, parse_cluster_nodes(server.run_command("CLUSTER", "NODES")))
        except TimeoutError:
            return port, None
        except OperationError as error:
            if error.problem.startswith(("LOADING", "BUSY")):
                return port, None
            raise
        finally:
            server.close()


class MetricsCollector:
    """Schedule the readers, cache their results, evaluate the rules and write the output files."""

    def __init__(self, settings: Mapping[str, Any], version: str) -> None:
        self._settings, self._version = settings, version
        self._answers: Results = {}
        self._readers = list(ComponentReaders(settings, self._answers).list_readers())
        self._durations: dict[str, float] = {}
        self._errors: dict[str, str] = {}
        # Errors from the previous cycle, which have already been logged.
        self._logged_errors: dict[str, str] = {}
        self._cycle = 0

    def collect(self) -> None:
        """Run the readers that are due and write the output files. Raises OSError if a write fails."""
        for name, interval, read in self._readers:
            if self._cycle % interval == 0 or name in self._errors:
                self._run_reader(name, read)
        self._cycle += 1
        metrics, findings = self._render_without_malformed_results()
        replace_file(self._settings["file"], metrics, mode=0o644)
        replace_file(FINDINGS, findings, mode=0o644)
        self._logged_errors = dict(self._errors)

    def _run_reader(self, name: str, read: Callable[[], Any]) -> None:
        start = time.monotonic()
        try:
            self._answers[name] = read()
            self._errors.pop(name, None)
        except Exception as error:
            self._record_reader_failure(name, error)
        self._durations[name] = time.monotonic() - start

    def _record_reader_failure(self, name: str, error: Exception) -> None:
        """Record a reader failure for the journal, the metrics and holdfast-check."""
        text = str(error) or type(error).__name__
        if isinstance(error, FORMAT_ERRORS):
            text = f"unexpected response format ({type(error).__name__}: {error})"
        if self._logged_errors.get(name) != text:
            print(f"{name}: {text}", file=sys.stderr, flush=True)
        # Discard the stale result.
        self._answers.pop(name, None)
        self._errors[name] = text

    def _render_without_malformed_results(self) -> tuple[str, str]:
        """Call `_render_metrics_and_findings`, dropping any malformed results."""
        try:
            return self._render_metrics_and_findings(self._answers)
        except Exception:
            # Add the results one at a time to isolate the malformed ones.
            valid: Results = {}
            for name, answer in list(self._answers.items()):
                try:
                    self._render_metrics_and_findings({**valid, name: answer})
                    valid[name] = answer
                except Exception as error:
                    self._record_reader_failure(name, error)
        return self._render_metrics_and_findings(self._answers)

    def _render_metrics_and_findings(self, answers: Results) -> tuple[str, str]:
        """Return the metrics, and the findings as JSON."""
        found, evaluated = self._evaluate_health_rules(answers)
        metrics = render_exposition_text(
            HOST_METRICS, [*self._build_samples(answers), *samples.build_finding_metrics(found, evaluated)]
        )
        return metrics, json.dumps(
            {"errors": self._errors, "findings": [finding_to_dict(finding) for finding in found]}
        )

    def _evaluate_health_rules(self, answers: Results) -> tuple[list[Finding], list[str]]:
        """Return the findings and the engines that were evaluated."""
        known = answers.get
        parts = {
            "host": "host",
            "balancer": "haproxy",
            "postgresql": "replication",
            "member": "member",
            "valkey": "shards",
            "etcd": "etcd",
            "backup": "backup",
        }
        evaluated = [engine for engine, part in parts.items() if known(part) is not None]
        if "units" not in answers:
            evaluated = [engine for engine in evaluated if engine != "host"]
        checks = {"postgresql": {"result": known("replication")}} if known("replication") else {}
        status = {**self._build_cluster_status(answers), "variables": self._settings.get("variables")}
        found = cluster_checks.check_cluster(status, checks, tuple(self._settings["certificate_days"]))
        found += [Finding(**line) for part in ("member", "shards", "etcd", "backup") for line in known(part) or ()]
        return found, evaluated

    def _build_cluster_status(self, answers: Results) -> Results:
        """Build the status model from locally available data."""
        known, name = answers.get, self._settings["host"]
        host = {"units": known("units", []), "lacks_firewall": known("firewall"), **(known("host") or {})}
        cluster = known("patroni")
        reported = {"config": cluster["config"], **patroni.cluster_to_dict(cluster["cluster"], [])} if cluster else {}
        return cluster_status.build_cluster_status(
            cluster=self._settings["cluster"],
            time="",
            timing=self._settings["timing"],
            vip="",
            addresses={name: ""},
            engines=["patroni"] if cluster else [],
            answers={
                "host": [{"result": host}],
                "haproxy": [known("haproxy", {})],
                "pgbouncer": [known("pgbouncer", {})],
                "patroni": [{"result": reported}],
                "routes": [{"result": {"answers": known("routes")}}] if known("routes") else [],
            },
            declared=self._settings["declared"] if known("replication") else {},
        )

    def _build_samples(self, answers: Results) -> Iterator[Sample]:
        known = answers.get
        now = time.time()
        yield Sample("holdfast_build_info", 1, {"version": self._version})
        yield Sample("holdfast_collected_timestamp_seconds", now)
        for name, seconds in self._durations.items():
            yield Sample("holdfast_collect_seconds", seconds, {"part": name})
            yield Sample("holdfast_collect_failed", name in self._errors, {"part": name})
        yield from samples.build_running_playbook_metric(known("operation", {}))
        yield from samples.build_disruption_metrics(known("disruptions", {}), known("work", []), now)
        yield from samples.build_progress_metrics(known("work", []))
        yield from samples.build_host_metrics(known("units", []), known("host", {}).get("certificates", []), now)
        yield from known("disks", [])
        if "addresses" in answers:
            vip = self._settings["vip"]
            yield Sample("holdfast_address_held", vip in known("addresses"), {"address": vip})
        if "postgresql" in answers:
            yield from samples.build_postgresql_metrics(known("postgresql"))
        yield from samples.build_sql_activity_metrics(known("activity"), known("bloat"))
        if known("replication"):
            yield from samples.build_lag_metrics(known("replication")["members"])
        if "guard" in answers:
            yield from samples.build_health_guard_metrics(known("guard"), time.clock_gettime(time.CLOCK_BOOTTIME))
        if "fencing" in answers:
            yield Sample("holdfast_fencing_silent", known("fencing"))
        yield from samples.build_balancer_metrics(known("routes", []))
        if known("pgbouncer") and not known("pgbouncer")["error"]:
            yield from samples.build_pool_metrics(known("pgbouncer"))
        for port, server in select_valkey_results(answers):
            if server:
                yield from samples.build_valkey_metrics(port, *server)
            else:
                yield Sample("holdfast_valkey_up", 0, {"port": str(port)})


def read_collection_version() -> str:
    """Return the collection version that this agent was built from."""
    with open(os.path.join(os.path.dirname(__file__), "VERSION"), encoding="utf-8") as stream:
        return stream.read().split()[0]


def main() -> int:
    """Run until terminated, then remove the output files so that stale data is not served."""
    settings = read_json(SETTINGS)
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit(0))
    create_directories(os.path.dirname(settings["file"]))
    collector = MetricsCollector(settings, read_collection_version())
    try:
        for _cycle in tick_at_fixed_rate(settings["interval"], min_pause=1.0):
            collector.collect()
    finally:
        for path in (settings["file"], FINDINGS):
            if os.path.exists(path):
                os.unlink(path)
    return 0
