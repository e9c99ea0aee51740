#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_query` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _query
short_description: Query cluster members in turn until one responds
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Runs a read-only module against each candidate in turn and returns the first successful result.
  - The task succeeds even if no candidate responds. The errors are returned in RV(errors) for use in status reports and health checks.
  - An unreachable host does not cause a failure and remains in the play.
options:
  module:
    description: Name of a read-only module.
    type: str
    required: true
  options:
    description: Options to pass to the module.
    type: dict
    default: {}
  candidates:
    description:
      - Module options that vary by server. Each option maps to a list of values. The first attempt uses the first value in
        each list, and so on.
      - If there are no candidates, the query runs once with O(options).
    type: dict
    default: {}
attributes:
  check_mode:
    description: Runs the query in check mode.
    support: full
  diff_mode:
    description: Does not produce a diff.
    support: none
"""

EXAMPLES = r"""
- name: Query the first available Patroni member
  holdfast.persistence._query:
    module: holdfast.persistence.patroni_cluster_info
    options:
      ca_cert: /etc/ssl/holdfast/ca.crt
      client_cert: /etc/ssl/holdfast/postgresql.pem
    candidates:
      url: [https://198.18.7.11:8008, https://198.18.7.12:8008]
  run_once: true

- name: Check whether a host is reachable
  holdfast.persistence._query:
    module: ansible.builtin.ping
  register: reached
"""

RETURN = r"""
answered_by:
  description: Option values used in the successful attempt, separated by colons. Empty if every attempt failed.
  type: str
  returned: always
  sample: https://198.18.7.12:8008
result:
  description: The module's result. Empty if every attempt failed.
  type: dict
  returned: always
  sample: {scope: orders, leader: node1, timeline: 1, paused: false, pending_restart: [], unmet: []}
errors:
  description: Errors from the failed attempts.
  type: list
  elements: str
  returned: always
  sample: ["https://198.18.7.11:8008: no response"]
"""
