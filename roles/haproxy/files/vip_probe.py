# SPDX-License-Identifier: Apache-2.0
"""Check whether another machine on the local network has the virtual IP: vip-probe INTERFACE ADDRESS/PREFIX."""

from __future__ import annotations

import sys

from ansible_collections.holdfast.persistence.plugins.module_utils.host.kernel.neighbors import (
    find_macs_answering_for_ips,
)


def main() -> int:
    """Return 0 if another machine answers ARP or neighbor discovery for the address, and 1 otherwise."""
    interface, network = sys.argv[1:]
    address = network.partition("/")[0]
    return 0 if find_macs_answering_for_ips(interface, network, [address])[address] else 1
