# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Define and parse the `nodes` option of the Valkey modules."""

from __future__ import annotations

import math
import socket
from collections.abc import Iterable, Mapping
from fractions import Fraction
from typing import Any

from ..errors import OperationError
from . import slot_ranges
from .cluster_planner import DeclaredNode
from .connection import Endpoint

NODE_OPTIONS: dict[str, Any] = {
    "address": {"type": "str", "required": True},
    "port": {"type": "int", "required": True},
    "host": {"type": "str"},
    "zone": {"type": "str", "default": ""},
    "weight": {"type": "float", "default": 1.0},
    "role": {"type": "str", "choices": ["primary", "replica"]},
    "slots": {"type": "str", "default": ""},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
}


def parse_declared_node(item: Mapping[str, Any]) -> DeclaredNode:
    """Convert an entry of the `nodes` option to a DeclaredNode. Raises OperationError if a value is invalid."""
    if not math.isfinite(item["weight"]):
        raise OperationError(
            f"{item['address']}:{item['port']}: weight {item['weight']} is not a number",
            "Specify a finite number, such as 1.5.",
        )
    try:
        pinned = slot_ranges.parse_ranges(item["slots"])
    except ValueError as error:
        raise OperationError(
            f"{item['address']}:{item['port']}: {error}", "Specify slots in the format '0-99 1000'."
        ) from error
    return DeclaredNode(
        endpoint=resolve_node_endpoint(item),
        host=item["host"] or item["address"],
        zone=item["zone"],
        weight=Fraction(str(item["weight"])),
        role=item["role"] or "",
        pinned=pinned,
        present=item["state"] == "present",
    )


def resolve_address(address: str) -> str:
    """Resolve a host name, because CLUSTER MEET only accepts IP addresses."""
    try:
        return str(socket.getaddrinfo(address, None, type=socket.SOCK_STREAM)[0][4][0])
    except OSError as error:
        raise OperationError(
            f"{address}: name not found ({error})", "Specify an IP address or a resolvable host name."
        ) from error


def resolve_node_endpoint(item: Mapping[str, Any]) -> Endpoint:
    """Return the endpoint of an entry of the `nodes` option. Raises OperationError."""
    return Endpoint(resolve_address(item["address"]), item["port"])


def parse_endpoints(words: Iterable[str]) -> tuple[Endpoint, ...]:
    """Parse address:port strings, with IPv6 addresses in brackets. Raises OperationError."""
    return tuple(_parse_endpoint(word) for word in words)


def _parse_endpoint(word: str) -> Endpoint:
    address, _colon, port = word.rpartition(":")
    if not address or not port.isdigit():
        raise OperationError(
            f"{word!r} is not in address:port format", "Use a value such as 198.18.0.11:7001 or [2001:db8::1]:7001."
        )
    return Endpoint(resolve_address(address.strip("[]")), int(port))
