# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Filter that checks firewall rules against the operator's SSH connection."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _firewall_lockout_error
short_description: Explain why the firewall would reject an SSH connection
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This filter is private to the collection. It can change or be removed in any release.
  - Returns an empty string if the firewall would accept the connection.
positional: host
options:
  _input:
    description: >-
      The value of E(SSH_CONNECTION) (client address, client port, server address and server port). Empty if the connection does not use
      SSH.
    type: str
    required: true
  host:
    description: The C(host) section of C(cluster_plan).
    type: dict
    required: true
"""

import ipaddress
from collections.abc import Callable, Iterable, Mapping
from typing import Any


def describe_ssh_lockout(connection: str, host: Mapping[str, Any]) -> str:
    """Return why host_firewall would reject a connection, or an empty string."""
    if not connection:
        return ""
    source, *_others, port = connection.split()
    networks = ["127.0.0.0/8", "::1", *(host["firewall_management"] if int(port) in host["management_ports"] else ())]
    networks += [
        network for entry in host["firewall_open"] if str(entry["port"]) == port for network in entry["networks"]
    ]
    if is_in_networks(source, networks):
        return ""
    return (
        f"Ansible is connecting from {source} to port {port}, but host_firewall would allow only"
        f" {', '.join(host['firewall_management']) or 'localhost'} on ports {', '.join(map(str, host['management_ports']))}."
        " Add the address to host_firewall_management, or the port to host_firewall_management_ports."
    )


def is_in_networks(address: str, networks: Iterable[str]) -> bool:
    """Return whether any of the networks contains the address."""
    return any(_is_in_network(str(network), str(address)) for network in networks)


def _is_in_network(network: str, address: str) -> bool:
    try:
        return ipaddress.ip_address(address) in ipaddress.ip_network(network, strict=False)
    except ValueError:
        return False


class FilterModule:
    """Ansible filter plugin."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"_firewall_lockout_error": describe_ssh_lockout}
