#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check that a host is reachable and belongs to this cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _verify_cluster_identity
short_description: Check that a host is reachable and belongs to this cluster
author: The holdfast.persistence authors (@holdfast)
description:
  - A host that has never been configured passes, unless O(checks) includes V(unused).
  - Rejects a host that has to be upgraded with release 0.3 first.
  - An interrupted release upgrade can break Python on a host, so this action plugin uses only the shell.
options:
  checks:
    description:
      - The additional checks that the playbook's specification selects.
      - V(same_peers) rejects a host whose recorded peers are running but missing from the inventory.
      - V(unused) rejects a host that was never configured but runs one of the cluster's services.
      - V(deployed_vip) rejects a new virtual IP, for playbooks that configure keepalived without a preflight.
    type: list
    elements: str
    choices: [same_peers, unused, deployed_vip]
    default: [same_peers]
  peers:
    description: Other cluster hosts that must be reachable from this host over TCP.
    type: list
    elements: str
    default: []
"""

EXAMPLES = r"""
# Private module.
"""
