# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Query Patroni and all servers and evaluate replication health. Shared by the replication check and host metrics."""

from __future__ import annotations

from dataclasses import asdict

from ..health import find_highest_severity, finding_to_dict
from ..host.polling import sleep
from ..patroni.rest import PatroniClient, PatroniError
from .client import SqlClient, build_tls_parameters
from .replication_reader import read_server_states
from .replication_rules import (
    ExpectedReplication,
    ReplicationThresholds,
    build_patroni_unreachable_findings,
    check_replication,
    find_primary,
    summarize_servers,
)
from .replication_state import has_unreplayed_wal, mark_stalled_replicas, parse_patroni_view

# Each threshold has two options, NAME_warning and NAME_critical.
THRESHOLD_TYPES = {
    "lag_bytes": "int",
    "lag_seconds": "float",
    "retained_wal_bytes": "int",
    "archive_backlog": "int",
    "xid_age": "int",
    "prepared_seconds": "float",
}


def get_default_thresholds():
    """Return the default warning and critical thresholds, keyed by option name."""
    return {
        f"{name}_{severity}": getattr(ReplicationThresholds(), name)[position]
        for name in THRESHOLD_TYPES
        for position, severity in enumerate(("warning", "critical"))
    }


def build_argument_spec():
    """Return the argument spec for the check. Threshold defaults come from ReplicationThresholds."""
    member = {
        "name": {"type": "str", "required": True},
        "host": {"type": "str", "required": True},
        "port": {"type": "int", "default": 5432},
    }
    ssl_modes = ["disable", "prefer", "require", "verify-ca", "verify-full"]
    limits = {
        name: {"type": THRESHOLD_TYPES[name.rpartition("_")[0]], "default": value}
        for name, value in get_default_thresholds().items()
    }
    return {
        "members": {"type": "list", "elements": "dict", "default": [], "options": member},
        "patroni_urls": {"type": "list", "elements": "str", "default": []},
        "synchronous_mode": {"type": "str", "choices": ["off", "on", "quorum"]},
        "login_user": {"type": "str", "default": "postgres"},
        "login_password": {"type": "str", "no_log": True},
        "rewinds": {"type": "bool", "default": False},
        "logical_slots": {"type": "list", "elements": "str"},
        "login_db": {"type": "str", "default": "postgres"},
        "ssl_mode": {"type": "str", "choices": ssl_modes, "default": "verify-full"},
        "ca_cert": {"type": "path"},
        "client_cert": {"type": "path"},
        "timeout": {"type": "int", "default": 5},
        "settle": {"type": "float", "default": 1},
        **limits,
    }


def run_replication_check(params):
    """Check the cluster and return the findings and the module result.

    params contains the module parameters.
    Raises ValueError for conflicting options and OperationError for malformed responses.
    """
    limits = parse_thresholds(params)
    if not params["members"] and not params["patroni_urls"]:
        raise ValueError("There is nothing to check. Specify members, patroni_urls, or both.")
    if params["patroni_urls"] and not (params["ca_cert"] and params["client_cert"]):
        raise ValueError(
            "patroni_urls requires ca_cert and client_cert, because Patroni is only queried over verified TLS."
        )
    patroni, findings = fetch_patroni_cluster(params)
    servers = sample_replication_states(build_sql_clients(params, patroni), params["login_db"], params["settle"])
    members = tuple(member["name"] for member in params["members"])
    declared = ExpectedReplication(members, params["synchronous_mode"], params["rewinds"], params.get("logical_slots"))
    findings += check_replication(servers, patroni, declared, limits)
    primaries = [server.name for server in servers if server.is_primary]
    primary = find_primary(servers, patroni)
    return findings, {
        "findings": [finding_to_dict(finding) for finding in findings],
        "worst": find_highest_severity(findings) or "",
        "primary": primaries[0] if len(primaries) == 1 else "",
        "members": summarize_servers(servers, patroni),
        "sessions": [asdict(session) for session in primary.sessions] if primary else [],
    }


def parse_thresholds(params):
    """Build the thresholds from the parameters. Raises ValueError if a critical threshold is below the warning threshold."""
    pairs = {name: (params[f"{name}_warning"], params[f"{name}_critical"]) for name in THRESHOLD_TYPES}
    for name, (warning, critical) in pairs.items():
        if critical < warning:
            raise ValueError(f"{name}_critical is {critical}, but must be at least {name}_warning ({warning}).")
    return ReplicationThresholds(**pairs)


def fetch_patroni_cluster(params):
    """Return Patroni's view of the cluster (None if unavailable) and findings for unresponsive URLs."""
    errors = {}
    for url in params["patroni_urls"]:
        try:
            client = PatroniClient(url, params["ca_cert"], params["client_cert"], params["timeout"])
            cluster, config = client.get("/cluster"), client.get("/config")
        except PatroniError as error:
            errors[url] = error.problem
            continue
        return parse_patroni_view(cluster, config), build_patroni_unreachable_findings(errors, answered=True)
    return None, build_patroni_unreachable_findings(errors, answered=False)


def build_sql_clients(params, patroni):
    """Return a client for each declared server and for any additional member that Patroni reports, by name."""
    addresses = {member["name"]: (member["host"], member["port"]) for member in params["members"]}
    for member in patroni.cluster.members if patroni else ():
        if member.host:
            addresses.setdefault(member.name, (member.host, member.port or 5432))
    login = {
        "user": params["login_user"],
        "password": params["login_password"],
        "parameters": {
            **build_tls_parameters(params, params["ssl_mode"]),
            "application_name": "postgresql_replication_check",
        },
        "settings": {"statement_timeout": f"{params['timeout']}s"},
        "connect_timeout": params["timeout"],
    }
    return {name: SqlClient(host, port, **login) for name, (host, port) in addresses.items()}


def sample_replication_states(clients, database, settle):
    """Query all servers, and repeat after `settle` seconds if a replica has unreplayed WAL."""
    servers = read_server_states(clients, database)
    if settle > 0 and any(has_unreplayed_wal(server) for server in servers):
        sleep(settle)
        return mark_stalled_replicas(servers, read_server_states(clients, database))
    return servers
