#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin `_progress`."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _progress
short_description: Print the progress of the collection's long-running modules
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - C(meta/runtime.yml) routes modules to the action plugin of this name. No task calls it directly.
  - Every 10 seconds it prints the amount done, the rate and the remaining time, or else the elapsed time.
options: {}
attributes:
  check_mode:
    description: As the routed module does.
    support: partial
  diff_mode:
    description: As the routed module does.
    support: partial
"""

EXAMPLES = r"""
- name: Move slots, with progress lines
  holdfast.persistence.valkey_cluster:
    nodes: "{{ cluster_plan.valkey.declared_nodes }}"

- name: Wait for a replica, with progress lines
  holdfast.persistence.patroni_cluster_info:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
    wait: 300
    expect: {members: [node2]}
"""

RETURN = r"""
msg:
  description: The result is that of the routed module.
  type: str
  returned: failure
  sample: The cluster is not as expected
"""
