# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The option that declares the nodes of a Valkey cluster."""

from __future__ import annotations


class ModuleDocFragment:
    """The holdfast.persistence.valkey_nodes documentation fragment."""

    DOCUMENTATION = r"""
options:
  nodes:
    description: All nodes in the cluster.
    type: list
    elements: dict
    required: true
    suboptions:
      address:
        description: IP address or host name that this module and the other nodes use to connect to the node.
        type: str
        required: true
      port:
        description: Client port. If O(tls) is enabled, specify the TLS port.
        type: int
        required: true
      host:
        description:
          - Host that the node runs on. Messages identify the node by this name and its port.
          - Defaults to O(nodes[].address).
        type: str
      zone:
        description: Failure domain of the host, such as a rack or an availability zone.
        type: str
        default: ""
      weight:
        description: Relative share of slots that the node owns as a primary. A node with a weight of V(0) is not assigned any slots.
        type: float
        default: 1.0
      role:
        description: Preferred role of the node. If omitted, the role is assigned automatically.
        type: str
        choices: [primary, replica]
      slots:
        description: Slots to pin to this primary, for example V(0-99 1000). Pinned slots count toward the primary's share of the slots.
        type: str
        default: ""
      state:
        description: With V(absent), M(holdfast.persistence.valkey_cluster) migrates the node's slots to other nodes, removes it from the
          cluster and resets it.
        type: str
        choices: [present, absent]
        default: present
"""
