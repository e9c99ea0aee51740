#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check the replication health of a PostgreSQL cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: postgresql_replication_check
short_description: Check the replication health of a PostgreSQL cluster
version_added: 0.1.0
author: The holdfast.persistence authors (@holdfast)
description:
  - Gathers replication, slot, archiver and transaction age data from every PostgreSQL server, along with Patroni's cluster state.
    Each failed check is returned as a finding with a remedy.
  - Run this module once, on any host that can reach the servers. It discovers members through O(patroni_urls) and O(members),
    queries them in parallel, and evaluates each replica using data from the primary, the replica and Patroni.
    An unreachable server is reported as a finding rather than a module error.
  - This module makes no changes.
  - If a replica has unreplayed WAL, all servers are queried again after O(settle) seconds to distinguish slow replay from stalled replay.
requirements:
  - psycopg (3) or psycopg2 on the host that runs the module
options:
  members:
    description:
      - Expected cluster members. Any member missing from Patroni is reported as a finding.
      - If omitted, only the members reported by Patroni are checked.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Patroni member name. Must match C(application_name) in C(pg_stat_replication).
        type: str
        required: true
      host:
        description: Server address or Unix socket directory.
        type: str
        required: true
      port:
        description: Server port.
        type: int
        default: 5432
  patroni_urls:
    description:
      - Base URLs of the Patroni REST API, such as V(https://198.18.7.11:8008). The first URL that responds is used.
      - If omitted, the Patroni checks are skipped and O(members) is required.
    type: list
    elements: str
    default: []
  synchronous_mode:
    description: Expected Patroni C(synchronous_mode). If omitted, any mode is accepted.
    type: str
    choices: ["off", "on", quorum]
  login_user:
    description: PostgreSQL user to log in as. Must be a superuser or a member of C(pg_monitor).
    type: str
    default: postgres
  login_password:
    description: Password for O(login_user).
    type: str
  rewinds:
    description: Whether O(login_user) is Patroni's pg_rewind user. If true, the privileges required by pg_rewind are checked.
    type: bool
    default: false
    version_added: 0.2.0
  logical_slots:
    description: The logical slots that every promotable member must have. If this option is set, any unlisted logical slot
      is reported as a finding.
    type: list
    elements: str
    version_added: 0.3.0
  login_db:
    description: Database to connect to.
    type: str
    default: postgres
  ssl_mode:
    description: The libpq C(sslmode) for PostgreSQL connections.
    type: str
    choices: [disable, prefer, require, verify-ca, verify-full]
    default: verify-full
  ca_cert:
    description: Path to the CA certificate used to verify the PostgreSQL and Patroni server certificates.
    type: path
  client_cert:
    description: Path to a file containing the client certificate and key for PostgreSQL and Patroni.
    type: path
  timeout:
    description: Timeout for each connection, statement and request, in seconds.
    type: int
    default: 5
  settle:
    description: Number of seconds between samples. A second sample is taken only if a replica has unreplayed WAL. V(0)
      disables the second sample.
    type: float
    default: 1
  lag_bytes_warning:
    description: Warning threshold for replay lag, in bytes.
    type: int
    default: 16777216
  lag_bytes_critical:
    description: Critical threshold for replay lag, in bytes.
    type: int
    default: 268435456
  lag_seconds_warning:
    description: Warning threshold for replay lag, in seconds.
    type: float
    default: 10
  lag_seconds_critical:
    description: Critical threshold for replay lag, in seconds.
    type: float
    default: 60
  retained_wal_bytes_warning:
    description: Warning threshold for WAL retained by a slot, in bytes.
    type: int
    default: 1073741824
  retained_wal_bytes_critical:
    description: Critical threshold for WAL retained by a slot, in bytes.
    type: int
    default: 8589934592
  archive_backlog_warning:
    description: Warning threshold for the number of WAL files waiting to be archived.
    type: int
    default: 16
  archive_backlog_critical:
    description: Critical threshold for the number of WAL files waiting to be archived.
    type: int
    default: 128
  xid_age_warning:
    description:
      - Warning threshold for a database's transaction ID or multixact age.
      - PostgreSQL stops accepting writes shortly before the transaction ID age reaches 2,147,483,648.
    type: int
    default: 500000000
  xid_age_critical:
    description: Critical threshold for a database's transaction ID or multixact age.
    type: int
    default: 1500000000
  prepared_seconds_warning:
    description: Warning threshold for the age of a prepared transaction, in seconds.
    type: float
    default: 300
  prepared_seconds_critical:
    description: Critical threshold for the age of a prepared transaction, in seconds.
    type: float
    default: 3600
extends_documentation_fragment:
  - holdfast.persistence.read_only
  - holdfast.persistence.read_only.check
"""

EXAMPLES = r"""
- name: Check PostgreSQL replication
  holdfast.persistence.postgresql_replication_check:
    patroni_urls: [https://198.18.7.11:8008, https://198.18.7.12:8008, https://198.18.7.13:8008]
    members:
      - {name: node1, host: 198.18.7.11}
      - {name: node2, host: 198.18.7.12}
      - {name: node3, host: 198.18.7.13}
    synchronous_mode: quorum
    login_password: "{{ cluster_postgresql_superuser_password }}"
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
  become: true
  become_user: postgres
  run_once: true

- name: Report findings for two non-Patroni servers without failing the task
  holdfast.persistence.postgresql_replication_check:
    members:
      - {name: first, host: 198.18.7.11}
      - {name: second, host: 198.18.7.12}
    login_password: "{{ cluster_postgresql_superuser_password }}"
    ca_cert: /etc/ssl/holdfast/ca.crt
    fail_on: none
"""

RETURN = r"""
findings:
  description: Failed checks, most severe first.
  returned: always
  type: list
  elements: dict
  contains:
    rule:
      description: Name of the rule.
      type: str
    severity:
      description: V(info), V(warning) or V(critical).
      type: str
    where:
      description: The affected member, slot or database.
      type: str
    found:
      description: The observed value, including its unit.
      type: str
    allowed:
      description: The expected value, including its unit.
      type: str
    remedy:
      description: The recommended action.
      type: str
  sample:
    - rule: slot_active
      severity: warning
      where: node1, slot node3
      found: inactive physical slot
      allowed: active
      remedy: Reconnect the consumer or drop the slot. An inactive slot retains WAL until the disk is full.
worst:
  description: The highest severity among RV(findings). Empty if there are no findings.
  returned: always
  type: str
  sample: warning
primary:
  description: Name of the writable server. Empty if no server or more than one server is writable.
  returned: always
  type: str
  sample: node1
members:
  description: Status of each member. C(role) is V(primary) or V(replica) for reachable members and V(unknown) for all others.
  returned: always
  type: list
  elements: dict
  sample:
    - name: node2
      address: 198.18.7.12:5432
      role: replica
      timeline: 1
      lag_bytes: 0
      lag_seconds: 0.0
      sync_state: quorum
sessions:
  description: Sessions on the primary with an advisory lock or an open transaction. Times are in seconds.
  returned: always
  type: list
  elements: dict
  sample: []
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.health import FAIL_ON, filter_by_severity
from ..module_utils.postgresql.replication_check import build_argument_spec, run_replication_check


def main():
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            **build_argument_spec(),
            "fail_on": {"type": "str", "choices": list(FAIL_ON), "default": "critical"},
        },
        supports_check_mode=True,
    )
    try:
        findings, result = run_replication_check(module.params)
    except (OperationError, ValueError) as error:
        module.fail_json(msg=str(error))
    failures = filter_by_severity(findings, module.params["fail_on"])
    if failures:
        module.fail_json(msg=summarize_failures(failures), **result)
    module.exit_json(changed=False, **result)


def summarize_failures(failures):
    """Return a one-line summary of the findings that fail the task."""
    listed = "; ".join(f"{finding.where}: {finding.rule}: {finding.found}" for finding in failures)
    return f"{len(failures)} PostgreSQL replication check(s) failed: {listed}"


if __name__ == "__main__":
    main()
