#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_progress` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _progress
short_description: Print the progress of the collection's long-running modules
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Do not call this module directly. It documents the C(_progress) action plugin, which runs the long-running modules listed in
    C(meta/runtime.yml).
  - Prints the progress, rate and remaining time every 10 seconds, or the elapsed time if no progress information is available.
options: {}
attributes:
  check_mode:
    description: Support depends on the module being run.
    support: partial
  diff_mode:
    description: Support depends on the module being run.
    support: partial
"""

EXAMPLES = r"""
- name: Migrate slots and display progress
  holdfast.persistence.valkey_cluster:
    nodes: "{{ cluster_plan.valkey.declared_nodes }}"

- name: Display progress while waiting for a replica to become healthy
  holdfast.persistence.patroni_cluster_info:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
    wait: 300
    expect: {members: [node2]}
"""

RETURN = r"""
msg:
  description: The message returned by the underlying module.
  type: str
  returned: failure
  sample: The cluster is not in the expected state.
"""
