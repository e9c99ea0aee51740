#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_preflight` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _preflight
short_description: Validate the inventory and hosts before making changes
author: The holdfast.persistence authors (@holdfast)
description:
  - Evaluates all rules against the inventory groups, the relevant variables and each host's M(holdfast.persistence._host_probe) result.
  - The result of M(holdfast.persistence._host_probe) must be registered as C(cluster_probe).
options:
  skip_rules:
    description: Names of rules whose failures are ignored.
    type: list
    elements: str
    default: []
  extra_groups:
    description: Names of inventory groups that are not used by this collection.
    type: list
    elements: str
    default: []
  extra_variables:
    description: Names of variables that resemble role variables but are unrelated to this collection.
    type: list
    elements: str
    default: []
  free_mib:
    description: Minimum free space on each data file system, in MiB.
    type: int
    default: 2048
  details:
    description: Whether to also return the problems as structured data. If V(false), a failure shows only the formatted list.
    type: bool
    default: true
  leaving_host:
    description: Name of a host that is being removed from the groups selected by C(--tags). With this option, the module only checks that
      the topology is valid without this host.
    type: str
    default: ""
"""

EXAMPLES = r"""
# Private module.
"""
