#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather etcd cluster information and check cluster health."""

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_cluster_info
short_description: Gather etcd cluster information and check cluster health
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Retrieves the member list, then queries the status of all members in parallel.
  - Checks quorum, fault tolerance, leadership, alarms, versions, database size and authentication. Also reports members that are down,
    lagging or not yet promoted to voters.
  - Run this module once per cluster, on a host that can reach the members.
options:
  quota_mebibytes:
    description: Database size quota configured on the members, in MiB.
    type: int
    default: 2048
  declared_members:
    description: Expected member names. If omitted, membership is not checked.
    type: list
    elements: str
    default: []
  wait_timeout:
    description: Maximum number of seconds to wait for a leader to be elected.
    type: float
    default: 0
extends_documentation_fragment:
  - holdfast.persistence.etcd
  - holdfast.persistence.read_only
  - holdfast.persistence.read_only.check
"""

EXAMPLES = r"""
- name: Check etcd
  holdfast.persistence.etcd_cluster_info:
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    username: root
    password: "{{ vault_etcd_root_password }}"
    fail_on: warning
  run_once: true

- name: Wait for a leader and verify the member list
  holdfast.persistence.etcd_cluster_info:
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    username: root
    password: "{{ vault_etcd_root_password }}"
    declared_members: [node1, node2, node3]
    wait_timeout: 30
  run_once: true
"""

RETURN = r"""
cluster:
  description:
    - Contains C(leader) (name), C(quorum), C(margin) (number of voter failures tolerated), C(auth_enabled), C(alarms) and C(members).
      Each member has C(name), C(member_id), C(peer_urls), C(client_urls), C(is_learner), C(error) and C(status).
    - C(status) contains C(version), C(leader) (ID), C(raft_term), C(raft_index), C(applied_index), C(revision), C(errors), C(db_size)
      (bytes) and C(db_size_in_use) (bytes). It is null if the member did not respond.
  type: dict
  returned: when at least one member responds
  sample:
    leader: node1
    quorum: 2
    margin: 1
    auth_enabled: true
    alarms: []
    members:
      - name: node1
        member_id: 8e9e05c52164694d
        peer_urls: ["https://192.0.2.11:2380"]
        client_urls: ["https://192.0.2.11:2379"]
        is_learner: false
        error: ""
        status:
          version: 3.5.16
          leader: 8e9e05c52164694d
          raft_term: 2
          raft_index: 8
          applied_index: 8
          revision: 1
          db_size: 20480
          db_size_in_use: 16384
          errors: []
findings:
  description: Failed checks, each with C(rule), C(severity), C(where), C(found), C(allowed) and C(remedy).
  type: list
  elements: dict
  returned: always
  sample:
    - rule: etcd_auth_off
      severity: warning
      where: etcd
      found: authentication is disabled
      allowed: authentication is enabled
      remedy: Run site.yml to create the users and enable authentication.
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.etcd.observe import ARGUMENTS, check_cluster_health
from ..module_utils.health import filter_by_severity, finding_to_dict


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            **ARGUMENTS,
            "fail_on": {"type": "str", "choices": ["none", "warning", "critical"], "default": "critical"},
        },
        supports_check_mode=True,
    )
    found = check_cluster_health(module.params)
    broken = filter_by_severity(found["findings"], module.params["fail_on"])
    result = {**found, "findings": [finding_to_dict(finding) for finding in found["findings"]]}
    if broken:
        module.fail_json(msg="\n".join(str(finding) for finding in broken), **result)
    module.exit_json(changed=False, **result)


if __name__ == "__main__":
    main()
