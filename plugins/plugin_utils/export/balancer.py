# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Convert PgBouncer, HAProxy and keepalived configuration to inventory variables. No I/O.

Source for default values: the PgBouncer manual, versions 1.18 to 1.24.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from ...module_utils import own_users
from ...module_utils.inventory.model import Host, Note, Part, common, is_template, unlike_default
from ..applications.pool_names import ANY, READ_ONLY_SUFFIX, SESSION_SUFFIX

AREA = "balancer"
# Maps PgBouncer settings to (inventory variable, PgBouncer default).
_NUMBERS = {
    "listen_port": ("cluster_port_pgbouncer", 6432),
    "max_client_conn": ("pgbouncer_max_client_connections", 100),
    "default_pool_size": ("pgbouncer_default_pool_size", 20),
    "min_pool_size": ("pgbouncer_min_pool_size", 0),
    "reserve_pool_size": ("pgbouncer_reserve_pool_size", 0),
    "max_db_connections": ("pgbouncer_max_database_connections", 0),
    "max_user_connections": ("pgbouncer_max_user_connections", 0),
    "query_wait_timeout": ("pgbouncer_query_wait_timeout", 120),
    "server_idle_timeout": ("pgbouncer_server_idle_timeout", 600),
    "idle_transaction_timeout": ("pgbouncer_idle_transaction_timeout", 0),
}
# Failover handling depends on these settings, so export only explicit values, never PgBouncer's defaults.
_DELIBERATE = {
    "max_prepared_statements": "pgbouncer_max_prepared_statements",
    "server_lifetime": "pgbouncer_server_lifetime",
    "server_login_retry": "pgbouncer_server_login_retry",
}
_LISTS = {
    "ignore_startup_parameters": "pgbouncer_ignore_startup_parameters",
    "track_extra_parameters": "pgbouncer_track_extra_parameters",
}
_OPTIONS = {
    "pool_mode": "pool_mode",
    "pool_size": "pool_size",
    "min_pool_size": "min_pool_size",
    "reserve_pool": "reserve_pool_size",
    "max_db_connections": "max_connections",
}
_CHECKS = {
    "haproxy_read_write": ("/primary", "/master", "/leader", "/read-write", "/"),
    "haproxy_read_only": ("/replica", "/read-only", "/asynchronous", "/async", "/read-only-sync"),
    "haproxy_synchronous": ("/synchronous", "/sync", "/quorum", "/read-only-quorum"),
}


def plan(hosts: Mapping[str, Host], databases: Iterable[str], defaults: Mapping[str, Any]) -> Part:
    """Return the balancer variables, given the hosts by inventory name and the PostgreSQL database names."""
    variables: dict[str, Any] = {}
    per_host: dict[str, dict[str, Any]] = {}
    notes: list[Note] = []
    known = list(databases)
    for name, host in hosts.items():
        routed, ports = _haproxy(host, notes)
        own = {**routed, **_pgbouncer(host, known, ports, defaults, notes), **_vip(host)}
        per_host[name] = unlike_default(own, defaults)
    shared, rest = common(per_host)
    variables.update(shared)
    for name, values in rest.items():
        text = f"{name} differs from the other load balancers in {', '.join(sorted(values))}. Use the same ports and pools on each."
        notes.append(Note(AREA, "decide", "balancer", text))
    return Part(variables, rest, tuple(dict.fromkeys(notes)))


def _pgbouncer(
    host: Host, databases: list[str], ports: Mapping[int, str], defaults: Mapping[str, Any], notes: list[Note]
) -> dict[str, Any]:
    facts = host.facts.get("pgbouncer")
    if not facts:
        if host.facts.get("haproxy"):
            notes.append(
                Note(
                    AREA,
                    "decide",
                    "balancer",
                    "HAProxy is running without PgBouncer. The pgbouncer role will add connection pools.",
                )
            )
        return {}
    settings: Mapping[str, str] = facts["settings"]
    own = settings.get("auth_query", "").startswith("SELECT * FROM pgbouncer.get_auth")
    found: dict[str, Any] = {
        variable: _number(settings.get(name, missing)) for name, (variable, missing) in _NUMBERS.items()
    }
    found["pgbouncer_pool_mode"] = settings.get("pool_mode", "session")
    found["pgbouncer_client_certificates"] = settings.get("client_tls_sslmode") in ("verify-ca", "verify-full")
    found.update({variable: _number(settings[name]) for name, variable in _DELIBERATE.items() if name in settings})
    found.update({variable: _names(settings[name]) for name, variable in _LISTS.items() if name in settings})
    if "listen_addr" in settings:
        found["pgbouncer_listen_address"] = settings["listen_addr"]
    if own:
        found.update(_of_the_role(settings, facts["databases"]))
    # Internal users cannot connect over the network, and preflight rejects their names.
    for kind in ("admin", "stats"):
        names = _names(settings.get(f"{kind}_users", ""))
        found[f"pgbouncer_{kind}_users"] = [name for name in names if name not in own_users.POSTGRESQL]
        lost = sorted(set(names) & own_users.POSTGRESQL - {"pgbouncer", own_users.CONSOLE})
        if lost:
            text = f"These users will lose access to the PgBouncer admin console because their names are reserved: {', '.join(lost)}."
            notes.append(Note(AREA, "lost", f"pgbouncer_{kind}_users", text))
    found.update(_databases(facts["databases"], databases, ports, own))
    notes += _notes(settings, facts, own)
    lists = ("pgbouncer_read_only_databases", "pgbouncer_session_databases")
    return {name: value for name, value in found.items() if name in lists or not is_template(defaults.get(name))}


def _of_the_role(settings: Mapping[str, str], lines: Mapping[str, Mapping[str, str]]) -> dict[str, Any]:
    """Return the client isolation and session pool variables for a PgBouncer deployed by this collection."""
    found: dict[str, Any] = {"pgbouncer_isolation": "fast"}
    if "/**/" in (settings.get("server_reset_query"), settings.get("server_check_query")):
        found["pgbouncer_isolation"] = "checked"
    elif settings.get("server_reset_query_always") == "1":
        found["pgbouncer_isolation"] = "clean"
    if settings.get("server_lifetime") == "0":
        # In this case the role sets the lifetime per database, unless all pools use session mode.
        lifetime = lines.get(ANY, {}).get("server_lifetime")
        found["pgbouncer_server_lifetime"] = _number(lifetime) if lifetime else None
    if found["pgbouncer_isolation"] != "checked" or settings.get("server_check_query") == "select 1":
        found["pgbouncer_server_check_delay"] = _number(settings.get("server_check_delay", "30"))
    sessions = [
        words for name, words in lines.items() if name.endswith(SESSION_SUFFIX) and words.get("pool_mode") == "session"
    ]
    if sessions:
        found["pgbouncer_session_pool_size"] = _number(sessions[0].get("pool_size", "10"))
        found["pgbouncer_session_max_connections"] = _number(sessions[0].get("max_db_connections", "10"))
    found["pgbouncer_log_connections"] = settings.get("log_connections", "1") == "1"
    return found


def _databases(
    lines: Mapping[str, Mapping[str, str]], databases: list[str], ports: Mapping[int, str], own: bool
) -> dict[str, Any]:
    derived: dict[str, list[str]] = {READ_ONLY_SUFFIX: [], SESSION_SUFFIX: []}
    declared = []
    for name, words in lines.items():
        database = words.get("dbname", name)
        target = ports.get(_number(words.get("port", "0")), "haproxy_read_write").removeprefix("haproxy_")
        options = {option: _value(words[word]) for word, option in _OPTIONS.items() if word in words}
        suffix = next((end for end in derived if own and database in databases and name == f"{database}{end}"), "")
        if suffix:
            derived[suffix].append(database)
        elif name == ANY or (name == database and not options and target == "read_write"):
            continue
        else:
            extra = {} if database == name else {"database": database}
            declared.append(
                {"name": name, **extra, **({} if target == "read_write" else {"target": target}), **options}
            )
    found: dict[str, Any] = {"pgbouncer_databases": declared}
    if own:
        names = {READ_ONLY_SUFFIX: "pgbouncer_read_only_databases", SESSION_SUFFIX: "pgbouncer_session_databases"}
        real = [name for name in databases if name != "postgres"]
        found.update({names[end]: each for end, each in derived.items() if sorted(each) != sorted(real)})
    return found


def _notes(settings: Mapping[str, str], facts: Mapping[str, Any], own: bool) -> list[Note]:
    notes = []
    if settings.get("client_tls_sslmode", "disable") in ("disable", "allow", "prefer"):
        notes.append(
            Note(
                AREA,
                "decide",
                "pgbouncer",
                "Clients can currently connect to PgBouncer without TLS. The role will require TLS.",
            )
        )
    if not own and settings.get("auth_type", "md5") not in ("scram-sha-256", "md5", "plain", "trust"):
        notes.append(
            Note(
                AREA,
                "lost",
                "pgbouncer",
                f"auth_type is {settings['auth_type']}. The role looks up SCRAM verifiers in PostgreSQL instead.",
            )
        )
    if not own and "auth_file" in settings:
        text = "auth_file entries will be ignored. The role looks up credentials in PostgreSQL, so each user must exist there."
        notes.append(Note(AREA, "decide", "pgbouncer", text))
    forced = sorted(name for name, words in facts["databases"].items() if "user" in words)
    if forced:
        notes.append(
            Note(
                AREA,
                "lost",
                "pgbouncer_databases",
                f"The user= override for {', '.join(forced)} will be removed. Server connections will use the client's user name.",
            )
        )
    return notes


def _haproxy(host: Host, notes: list[Note]) -> tuple[dict[str, Any], dict[int, str]]:
    """Return (variables, routing target by port)."""
    facts = host.facts.get("haproxy")
    if not facts:
        return {}, {}
    checks = {section["name"]: section["check"] for section in facts["sections"] if section["check"]}
    found: dict[str, Any] = {"haproxy_max_connections": facts["maxconn"]}
    ports: dict[int, str] = {}
    for section in facts["sections"]:
        check = section["check"] or checks.get(section["backend"], "")
        way = next((way for way, paths in _CHECKS.items() if check and check.partition("?")[0] in paths), "")
        if way and section["binds"]:
            bind = section["binds"][0]
            ports[bind["port"]] = way
            found[f"cluster_port_{way}"] = bind["port"]
            found["haproxy_listen_address"] = bind["address"]
            # Prefer the per-port limit, since the global limit includes headroom for health checks and statistics.
            found["haproxy_max_connections"] = section["maxconn"] or found["haproxy_max_connections"]
        if way == "haproxy_read_only":
            lag = re.search(r"[?&]lag=([^&]+)", check)
            found["haproxy_read_only_max_lag"] = lag[1] if lag else None
        if (
            section["binds"]
            and not way
            and section["name"] not in ("statistics", "stats", "liveness", "health", "prometheus", "metrics")
        ):
            notes.append(
                Note(
                    AREA,
                    "lost",
                    "haproxy",
                    f"The {section['kind']} section {section['name']} has no Patroni health check and was not exported.",
                )
            )
        if section["name"] in ("statistics", "stats") and section["binds"]:
            found["cluster_port_haproxy_statistics"] = section["binds"][0]["port"]
        if section["name"] == "health" and section["binds"]:
            found["cluster_port_haproxy_health"] = section["binds"][0]["port"]
    if not ports:
        notes.append(
            Note(
                AREA,
                "decide",
                "haproxy",
                "No HAProxy section has a Patroni health check, so the role's default ports apply.",
            )
        )
    return found, ports


def _vip(host: Host) -> dict[str, Any]:
    facts = host.facts.get("keepalived")
    if not facts:
        return {}
    return {
        "cluster_vip": facts["address"],
        "cluster_vip_prefix": facts["prefix"],
        "haproxy_vip_router_id": facts["router_id"],
    }


def _names(text: str) -> list[str]:
    return [name.strip() for name in text.split(",") if name.strip()]


def _number(text: Any) -> int:
    try:
        return int(float(str(text)))
    except ValueError:
        return 0


def _value(text: str) -> Any:
    return int(text) if text.isdigit() else text
