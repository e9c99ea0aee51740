# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Query the declared servers and evaluate the health rules, for valkey_replication_check and the host metrics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from ..health import Finding, sort_by_severity
from . import cluster_planner, connection, functions, health_rules
from .cluster_state import query_reachable_states
from .connection import ClientPool, ConnectionOptions, Endpoint
from .node_options import NODE_OPTIONS, parse_declared_node, parse_endpoints
from .sentinel import probe_load_balancers, query_sentinel_group
from .topology import parse_info, parse_pairs

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
    "balancers": {"type": "list", "elements": "str", "default": []},
    "replicas": {"type": "int", "default": 1},
    "lag_warning": {"type": "int", "default": 1048576},
    "lag_critical": {"type": "int", "default": 67108864},
    "max_link_idle": {"type": "int", "default": 30},
    **connection.build_argument_spec(),
    **connection.SENTINEL_ARGUMENTS,
}


def check_from_module_params(params: Mapping[str, Any]) -> list[Finding]:
    """Return the findings for module parameters that conform to ARGUMENTS. Raises OperationError, ValkeyError."""
    limits = health_rules.HealthLimits(
        **{name: params[name] for name in ("replicas", "lag_warning", "lag_critical", "max_link_idle")}
    )
    declared = [parse_declared_node(item) for item in params["nodes"]]
    return check_replication_health(
        declared, connection.parse_connection_options(params), limits, parse_endpoints(params["balancers"])
    )


def check_replication_health(
    declared: Sequence[cluster_planner.DeclaredNode],
    options: ConnectionOptions,
    limits: health_rules.HealthLimits,
    balancers: Sequence[Endpoint] = (),
) -> list[Finding]:
    """Return the findings. Raises OperationError, ValkeyError."""
    cluster_planner.validate_declared_nodes(declared)
    nodes = [node.endpoint for node in declared]
    with ClientPool(options) as clients:
        if options.sentinel_port:
            group = query_sentinel_group(clients, nodes)
            serving = [] if group.outage_reason else [group.require_primary()]
            findings = health_rules.check_sentinel_group(
                declared, group, probe_load_balancers(balancers if serving else (), options), limits
            )
        else:
            states, errors = query_reachable_states(clients, nodes)
            serving = [e for e, s in states.items() if s.view.myself.is_primary and s.view.myself.slots]
            for endpoint, libraries in functions.read_libraries(clients, serving).items():
                states[endpoint] = replace(states[endpoint], libraries=libraries)
            findings = health_rules.check_cluster(declared, states, errors, limits)
        infos = clients.broadcast(serving, "INFO")
        settings = clients.broadcast(serving, "CONFIG", "GET", *health_rules.WRITE_SETTINGS)
    for node in (node for node in declared if node.endpoint in serving):
        info, values = parse_info(infos[node.endpoint]), parse_pairs(settings[node.endpoint])
        findings += health_rules.check_primary_writable(node.name, info, values)
    return sort_by_severity(findings)
