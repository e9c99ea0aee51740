# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Asks every declared server and judges what they say: for the module that checks replication, and for the hosts' own metrics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from ..findings import Finding
from . import connection, functions, rules, shape
from .cluster import Cluster
from .connection import Fleet, Options
from .nodes import NODE_OPTIONS, declared_node

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
    "replicas": {"type": "int", "default": 1},
    "lag_warning": {"type": "int", "default": 1048576},
    "lag_critical": {"type": "int", "default": 67108864},
    "silence": {"type": "int", "default": 30},
    **connection.argument_spec(),
}


def inspect(params: Mapping[str, Any]) -> list[Finding]:
    """Return the findings. Parameters: params, as ARGUMENTS have them. Raises Refusal, ValkeyError."""
    limits = rules.Limits(**{name: params[name] for name in ("replicas", "lag_warning", "lag_critical", "silence")})
    return check([declared_node(item) for item in params["nodes"]], connection.options_from(params), limits)


def check(declared: Sequence[shape.Declared], options: Options, limits: rules.Limits) -> list[Finding]:
    """Return the findings. Raises Refusal, ValkeyError."""
    shape.check_declaration(declared)
    with Fleet(options) as fleet:
        endpoints = [node.endpoint for node in declared]
        errors = {endpoint: error.problem for endpoint, error in fleet.connect(endpoints).items()}
        states = Cluster(fleet, [endpoint for endpoint in endpoints if endpoint not in errors]).observe()
        serving = [e for e, s in states.items() if s.view.myself.is_primary and s.view.myself.slots]
        for endpoint, libraries in functions.read(fleet, serving).items():
            states[endpoint] = replace(states[endpoint], libraries=libraries)
    return rules.check(declared, states, errors, limits)
