#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that judges the replication of a PostgreSQL cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: postgresql_replication_check
short_description: Judge the replication of a PostgreSQL cluster
version_added: 0.1.0
author: The holdfast.persistence authors (@holdfast)
description:
  - Reads what every PostgreSQL server of a cluster says of itself (replication, slots, archiver, transaction ages) and
    what Patroni says of all, and returns each rule that does not hold as a finding with a remedy.
  - Run it once, on any host that reaches the servers. It finds the members through O(patroni_urls) and O(members),
    connects to all of them at the same time and judges replicas by what the primary, the replica and Patroni say.
    A server that does not answer is a finding, not a failure of the module.
  - It changes nothing.
  - When a replica has WAL that it has not replayed, all servers are read a second time after O(settle) seconds,
    to tell slow from stuck.
requirements:
  - psycopg (3) or psycopg2 on the host that runs the module
options:
  members:
    description:
      - The servers that the cluster should have. One that Patroni does not know is a finding.
      - Without it only what Patroni knows is checked.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Name of the member, in Patroni and as C(application_name) in C(pg_stat_replication).
        type: str
        required: true
      host:
        description: Address of the server, or the folder of its Unix socket.
        type: str
        required: true
      port:
        description: Port of the server.
        type: int
        default: 5432
  patroni_urls:
    description:
      - Base URLs of Patroni's REST API, such as V(https://198.18.7.11:8008). The first that answers is believed.
      - Without it Patroni's rules are not checked, and O(members) must be given.
    type: list
    elements: str
    default: []
  synchronous_mode:
    description: The C(synchronous_mode) that Patroni should have. Without it the one that Patroni has is right.
    type: str
    choices: ["off", "on", quorum]
  login_user:
    description: User of PostgreSQL, a superuser or a member of C(pg_monitor).
    type: str
    default: postgres
  login_password:
    description: Password of O(login_user).
    type: str
  rewinds:
    description: Whether O(login_user) is Patroni's user for pg_rewind, so that the rights which that needs are judged.
    type: bool
    default: false
    version_added: 0.2.0
  logical_slots:
    description: The logical slots that every promotable member must have. If this is set, other logical slots are reported too.
    type: list
    elements: str
    version_added: 0.3.0
  login_db:
    description: Database to connect to.
    type: str
    default: postgres
  ssl_mode:
    description: How PostgreSQL's certificate is verified, as libpq's C(sslmode).
    type: str
    choices: [disable, prefer, require, verify-ca, verify-full]
    default: verify-full
  ca_cert:
    description: File of the CA certificate that signed PostgreSQL's and Patroni's certificates.
    type: path
  client_cert:
    description: File with the client certificate and its key, for PostgreSQL and Patroni.
    type: path
  timeout:
    description: Time for each connection, statement and request, in seconds.
    type: int
    default: 5
  settle:
    description: Time between two readings when a replica has WAL that it has not replayed, in seconds. V(0) reads once.
    type: float
    default: 1
  lag_bytes_warning:
    description: A replica's replay is this many bytes behind, a warning.
    type: int
    default: 16777216
  lag_bytes_critical:
    description: A replica's replay is this many bytes behind, critical.
    type: int
    default: 268435456
  lag_seconds_warning:
    description: A replica's replay is this many seconds behind, a warning.
    type: float
    default: 10
  lag_seconds_critical:
    description: A replica's replay is this many seconds behind, critical.
    type: float
    default: 60
  retained_wal_bytes_warning:
    description: A slot keeps this many bytes of WAL, a warning.
    type: int
    default: 1073741824
  retained_wal_bytes_critical:
    description: A slot keeps this many bytes of WAL, critical.
    type: int
    default: 8589934592
  archive_backlog_warning:
    description: This many WAL files wait to be archived, a warning.
    type: int
    default: 16
  archive_backlog_critical:
    description: This many WAL files wait to be archived, critical.
    type: int
    default: 128
  xid_age_warning:
    description:
      - A database is this many transactions (or multixacts) old, a warning.
      - PostgreSQL refuses writes a little before 2,147,483,648.
    type: int
    default: 500000000
  xid_age_critical:
    description: A database is this many transactions (or multixacts) old, critical.
    type: int
    default: 1500000000
  prepared_seconds_warning:
    description: A prepared transaction is open for this many seconds, a warning.
    type: float
    default: 300
  prepared_seconds_critical:
    description: A prepared transaction is open for this many seconds, critical.
    type: float
    default: 3600
  fail_on:
    description: The mildest severity at which the task fails. V(none) never fails because of findings.
    type: str
    choices: [none, warning, critical]
    default: critical
attributes:
  check_mode:
    description: Can run in check mode and returns the same, as it changes nothing.
    support: full
  diff_mode:
    description: There is no difference to show.
    support: none
"""

EXAMPLES = r"""
- name: Check the replication of PostgreSQL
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

- name: List what is wrong with a pair of servers without Patroni, and continue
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
  description: Every rule that does not hold, the gravest first.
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
      description: Member, slot or database that it concerns.
      type: str
    found:
      description: What was found, with its unit.
      type: str
    allowed:
      description: What is allowed, with its unit.
      type: str
    remedy:
      description: What to do.
      type: str
  sample:
    - rule: slot_active
      severity: warning
      where: node1, slot node3
      found: a physical slot that nobody uses
      allowed: active
      remedy: "Bring its consumer back, or drop the slot: it keeps WAL until the disk is full."
worst:
  description: The highest severity among RV(findings), empty when there are none.
  returned: always
  type: str
  sample: warning
primary:
  description: Name of the server that takes writes, empty when none or several do.
  returned: always
  type: str
  sample: node1
members:
  description: What was read of each member. C(role) is V(primary), V(replica) or, for one that is silent, V(unknown).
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
  description: Connections to the primary that hold an advisory lock or a transaction; times in seconds.
  returned: always
  type: list
  elements: dict
  sample: []
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.findings import FAIL_ON, at_least
from ..module_utils.postgresql.checking import argument_spec, run
from ..module_utils.postgresql.reader import find_driver
from ..module_utils.refusal import Refusal


def main():
    """Read, judge, exit."""
    module = AnsibleModule(
        argument_spec={**argument_spec(), "fail_on": {"type": "str", "choices": list(FAIL_ON), "default": "critical"}},
        supports_check_mode=True,
    )
    try:
        findings, result = run(module.params, find_driver())
    except (Refusal, ValueError) as error:
        module.fail_json(msg=str(error))
    grave = at_least(findings, module.params["fail_on"])
    if grave:
        module.fail_json(msg=headline(grave), **result)
    module.exit_json(changed=False, **result)


def headline(grave):
    """Return one line about the findings that make the task fail."""
    listed = "; ".join(f"{finding.where}: {finding.rule}: {finding.found}" for finding in grave)
    return f"PostgreSQL replication: {len(grave)} rules do not hold: {listed}"


if __name__ == "__main__":
    main()
