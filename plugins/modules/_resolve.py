#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin `_resolve`."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _resolve
short_description: Resolve the inventory into a plan for each host
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Evaluates the inventory once, on the controller, and returns each host's part of the cluster as plain data without secrets.
  - The role P(holdfast.persistence.cluster#role) stores a host's plan in the variable C(cluster_plan), which the other roles render.
  - What depends on a host's facts is in its plan only after M(holdfast.persistence._host_probe) has run there.
options:
  variables:
    description: Variables that override those of every host.
    type: dict
    default: {}
attributes:
  check_mode:
    description: The action only reads.
    support: full
  diff_mode:
    description: There is nothing to compare.
    support: none
"""

EXAMPLES = r"""
- name: Resolve the inventory
  holdfast.persistence._resolve:
  register: resolved
  run_once: true

- name: Resolve the inventory for another major version of PostgreSQL
  holdfast.persistence._resolve:
    variables:
      __postgresql_version: "18"
  register: upgraded
  run_once: true
"""

RETURN = r"""
plans:
  description: The plan of each host in the play, by name.
  type: dict
  returned: success
  sample: {node1: {name: orders, address: 192.0.2.11}}
"""
