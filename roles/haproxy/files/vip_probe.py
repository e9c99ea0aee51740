# SPDX-License-Identifier: Apache-2.0
"""Check whether another machine on the local network has the virtual IP or a peer's address: vip-probe INTERFACE VIP/PREFIX [PEER ...]."""

from __future__ import annotations

import contextlib
import ipaddress
import sys

from ansible_collections.holdfast.persistence.plugins.module_utils.host.kernel.neighbors import (
    find_macs_answering_for_ips,
)


def main() -> int:
    """Return 0 if another machine answers ARP or neighbor discovery for one of the addresses, and 1 otherwise."""
    interface, network, *peers = sys.argv[1:]
    vip = ipaddress.ip_interface(network)
    addresses = [str(vip.ip)]
    for peer in peers:
        # A peer can also be given by name.
        with contextlib.suppress(ValueError):
            if ipaddress.ip_address(peer) in vip.network:
                addresses.append(peer)
    return 0 if any(find_macs_answering_for_ips(interface, network, addresses).values()) else 1
