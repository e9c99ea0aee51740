# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Combine module results into a cluster status model for text or JSON output. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from ...haproxy.stats import list_up_servers
from ...postgresql.replication_state import normalize_synchronous_mode
from . import run_history
from .targets import ALL_QUERIES

ENGINES = ("patroni", "etcd", "valkey")
FRONTENDS = ("read_write", "read_only", "synchronous")
NO_HOST = {"errors": ["no host in the group is reachable"]}
# Default results for services that do not respond.
EMPTY_RESULTS: dict[str, dict[str, Any]] = {
    "haproxy": {"frontends": {}, "backends": {}},
    "pgbouncer": {"version": "", "pools": [], "databases": [], "servers": []},
}
QueryResult = Mapping[str, Any]


def group_results_by_query(
    results: Sequence[QueryResult], retries: Sequence[QueryResult]
) -> dict[str, list[QueryResult]]:
    """Group host results by query, for build_cluster_status and check_cluster.

    `results` has one status module result per host, empty if the host was not queried. `retries` has the retry results.
    """
    hosts = [{**one.get("answers", {}), **two.get("answers", {})} for one, two in zip(results, retries, strict=True)]
    found = {name: [host.get(name, {}) for host in hosts] for name in ALL_QUERIES}
    # Report connection errors only under the host query.
    unreachable = [{"errors": result["errors"]} if result.get("errors") else {} for result in results]
    found["host"] = [answer or error for answer, error in zip(found["host"], unreachable, strict=True)]
    for service, empty in EMPTY_RESULTS.items():
        found[service] = [
            {"error": "; ".join(answer["errors"]), **empty, **answer["result"]} if answer else {}
            for answer in found[service]
        ]
    return found


def build_cluster_status(
    *,
    cluster: str,
    time: str,
    timing: str,
    vip: str,
    addresses: Mapping[str, str],
    engines: Collection[str],
    answers: Mapping[str, Sequence[QueryResult]],
    declared: Mapping[str, Any] | None = None,
    ca_digests: Collection[str] = (),
    zones: Mapping[str, str] | None = None,
    group_sizes: Mapping[str, int] | None = None,
) -> dict[str, Any]:
    """Build the status model.

    cluster, time, timing: the cluster name, collection time and timing profile.
    vip: the virtual IP, or an empty string.
    addresses, zones: values by host name.
    engines: the engines in the inventory (etcd, patroni, valkey).
    answers: results by query (host, haproxy, pgbouncer and the engines), one per host in the order of `addresses`, empty if the host
        was not queried. The keys routes, served, backup, programs, imports and trends are optional.
    declared: the expected Patroni timings, in seconds.
    ca_digests: digests of the controller's CA certificates.
    group_sizes: the number of hosts in each inventory group.
    """
    served = answers.get("served") or [{}] * len(addresses)
    programs = answers.get("programs") or [{}] * len(addresses)
    hosts = [
        {**_summarize_host(name, address, answer, tls_probe, agents), "zone": (zones or {}).get(name, "")}
        for (name, address), answer, tls_probe, agents in zip(
            addresses.items(), answers["host"], served, programs, strict=True
        )
    ]
    for host, answer in zip(hosts, answers.get("imports") or (), strict=False):
        # A server that does not respond is reported in the PostgreSQL section.
        host["work"] += (answer.get("result") or {}).get("work", ())
    by_engine = {
        engine: next(filter(None, answers[engine]), NO_HOST) if engine in engines else None for engine in ENGINES
    }

    def summarize_each_host(query: str, summarize: Callable[[str, QueryResult], object]) -> list[object]:
        return [summarize(*item) for item in index_answers_by_host(addresses, answers.get(query)).items()]

    return {
        "cluster": cluster,
        "time": time,
        "timing": timing,
        "declared": dict(declared or {}),
        "authorities": list(ca_digests),
        "group_sizes": dict(group_sizes or {}),
        "vip": {"address": vip, "holders": [host["name"] for host in hosts if vip and vip in host["addresses"]]},
        "hosts": hosts,
        "runs": run_history.select_recent_changes(
            run for answer in answers["host"] for run in (answer.get("result") or {}).get("runs", ())
        ),
        "patroni": _summarize_patroni(by_engine["patroni"]),
        "etcd": _summarize_etcd(by_engine["etcd"]),
        "routing": summarize_each_host("haproxy", _summarize_haproxy_routing),
        "asked": _summarize_balancer_probes(next(filter(None, answers.get("routes") or []), None)),
        "pools": summarize_each_host("pgbouncer", _summarize_pools),
        "valkey": _summarize_valkey(by_engine["valkey"], addresses),
        "trends": _summarize_metric_trends(next(filter(None, answers.get("trends") or []), {})),
        **{name: _index_results_by_member(addresses, answers.get(name)) for name in ("queries", "tuning")},
        "clients": index_answers_by_host(addresses, answers.get("clients")),
        "backup": summarize_each_host("backup", _summarize_backups),
    }


def index_answers_by_host(names: Collection[str], answers: Sequence[QueryResult] | None) -> dict[str, QueryResult]:
    """Return the answers to one query by host name, without the hosts that were not queried."""
    return {name: answer for name, answer in zip(names, answers or (), strict=False) if answer}


def _index_results_by_member(names: Collection[str], answers: Sequence[QueryResult] | None) -> dict[str, Any]:
    return {
        name: {"errors": one["errors"], **one["result"]} for name, one in index_answers_by_host(names, answers).items()
    }


def _summarize_metric_trends(answer: QueryResult) -> dict[str, Any]:
    return {
        "step": 0,
        "series": [],
        **answer.get("result", {}),
        "error": collapse_whitespace("; ".join(answer.get("errors", []))),
    }


def _summarize_host(
    name: str, address: str, answer: QueryResult, tls_probe: QueryResult, agents: QueryResult
) -> dict[str, Any]:
    result = answer.get("result") or {}
    return {
        "name": name,
        "address": address,
        "error": None if result else collapse_whitespace("; ".join(answer.get("errors", []))) or "not queried",
        "units": list(result.get("units", [])),
        "certificates": list(result.get("certificates", [])),
        "authorities": list(result.get("authorities", [])),
        "client_authorities": list(result.get("client_authorities", [])),
        "restarted_by": list(result.get("restarted_by", [])),
        "lacks_firewall": bool(result.get("lacks_firewall")),
        "missing_mounts": list(result.get("missing_mounts", [])),
        "watchdog": result.get("watchdog", ""),
        "lease": dict(result.get("lease", {})),
        "reboot": list(result.get("reboot", [])),
        "served": dict((tls_probe.get("result") or {}).get("problems", {})),
        "addresses": list(result.get("addresses", [])),
        "records": dict(result.get("records", {})),
        "work": list(result.get("work", [])),
        "programs": [dict(program) for program in agents.get("programs", [])],
        "programs_error": collapse_whitespace("; ".join(agents.get("errors", []))),
    }


def collapse_whitespace(text: object) -> str:
    """Collapse a message to a single line."""
    return " ".join(str(text or "").split())


def _summarize_patroni(answer: QueryResult | None) -> dict[str, Any] | None:
    if answer is None:
        return None
    result = answer.get("result") or {}
    return {
        "errors": list(answer.get("errors", [])),
        "answered_by": answer.get("answered_by", ""),
        "leader": result.get("leader", ""),
        "timeline": result.get("timeline"),
        "paused": result.get("paused", False),
        "synchronous_mode": normalize_synchronous_mode((result.get("config") or {}).get("synchronous_mode", False)),
        "timing": {name: (result.get("config") or {}).get(name) for name in ("ttl", "loop_wait", "retry_timeout")},
        "synchronous": list(result.get("synchronous", [])),
        "members": [dict(member) for member in result.get("members", [])],
        "history": [dict(line) for line in result.get("history", [])],
        "copies": {copy["member"]: dict(copy) for copy in result.get("copies", [])},
    }


def _summarize_etcd(answer: QueryResult | None) -> dict[str, Any] | None:
    if answer is None:
        return None
    result = answer.get("result") or {}
    cluster = result.get("cluster") or {}
    return {
        "errors": list(answer.get("errors", [])),
        "leader": cluster.get("leader") or "",
        "quorum": cluster.get("quorum"),
        "margin": cluster.get("margin"),
        "members": [_summarize_etcd_member(member) for member in cluster.get("members", [])],
        "findings": [dict(finding) for finding in result.get("findings", [])],
    }


def _summarize_etcd_member(member: QueryResult) -> dict[str, Any]:
    status = member.get("status") or {}
    return {
        "name": member["name"],
        "learner": member.get("is_learner", False),
        "peer_urls": list(member.get("peer_urls", [])),
        "error": collapse_whitespace(member.get("error")),
        "version": status.get("version", ""),
        "db_size": status.get("db_size"),
        "raft_term": status.get("raft_term"),
    }


def _summarize_haproxy_routing(name: str, answer: QueryResult) -> dict[str, Any]:
    frontends = () if answer["error"] else FRONTENDS
    routes = {frontend: list_up_servers(dict(answer), f"{frontend}_members") for frontend in frontends}
    return {"balancer": name, "error": answer["error"], "routes": routes}


def _summarize_balancer_probes(answer: QueryResult | None) -> dict[str, Any] | None:
    """Return the route probe results, or None if no probe ran."""
    if answer is None:
        return None
    result = answer.get("result") or {}
    return {
        "errors": list(answer.get("errors", [])) if not result else [],
        "answers": [dict(line) for line in result.get("answers", [])],
        "settings": dict(result.get("settings", {})),
    }


def _summarize_pools(name: str, answer: QueryResult) -> dict[str, Any]:
    return {
        "balancer": name,
        "error": answer["error"],
        "version": answer["version"],
        "pools": [dict(pool) for pool in answer["pools"]],
        "paused": [database["name"] for database in answer["databases"] if database["paused"]],
    }


def _summarize_backups(name: str, answer: QueryResult) -> dict[str, Any]:
    result = answer.get("result") or {}
    return {
        "host": name,
        "errors": [] if result else list(answer.get("errors", [])),
        **{key: list(result.get(key, [])) for key in ("summary", "backups", "jobs", "findings")},
        "repositories": dict(result.get("repositories", {})),
    }


def _summarize_valkey(answer: QueryResult | None, addresses: Mapping[str, str]) -> dict[str, Any] | None:
    if answer is None:
        return None
    names = {address: name for name, address in addresses.items()}
    result = answer.get("result") or {}
    nodes = [{**node, "host": names.get(node["address"], node["address"])} for node in result.get("nodes", [])]
    keys = ("state", "slots_assigned", "slots_ok", "primaries", "replicas", "agree", "keys")
    return {
        "errors": list(answer.get("errors", [])),
        "answered_by": answer.get("answered_by", ""),
        **{key: result.get(key) for key in keys},
        **({"sentinels": result["sentinels"]} if "sentinels" in result else {}),
        "nodes": nodes,
    }
