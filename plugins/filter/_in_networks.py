# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Filter that tells whether an address lies in one of several networks."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _in_networks
short_description: Whether an address lies in one of several networks
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This filter is private to the collection. It can change or be removed in any release.
  - A host's name is not an address and lies in no network. A text that is not a network holds no address.
positional: networks
options:
  _input:
    description: An IPv4 or IPv6 address.
    type: str
    required: true
  networks:
    description: Networks (address/prefix) or single addresses.
    type: list
    elements: str
    required: true
"""

EXAMPLES = r"""
- name: Show whether this host is in the network of the databases
  ansible.builtin.debug:
    msg: "{{ cluster_address | holdfast.persistence._in_networks(['192.0.2.0/24']) }}"
"""

RETURN = r"""
_value:
  description: Whether one of the networks holds the address.
  type: bool
"""

import ipaddress
from collections.abc import Callable, Iterable
from typing import Any


def in_networks(address: str, networks: Iterable[str]) -> bool:
    """Return whether one of the networks holds the address."""
    return any(_holds(str(network), str(address)) for network in networks)


def _holds(network: str, address: str) -> bool:
    try:
        return ipaddress.ip_address(address) in ipaddress.ip_network(network, strict=False)
    except ValueError:
        return False


class FilterModule:
    """The filters of this file, by name."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"_in_networks": in_networks}
