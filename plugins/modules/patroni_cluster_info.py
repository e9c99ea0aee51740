#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that reads a Patroni cluster and can wait until it looks as expected."""

from __future__ import annotations

DOCUMENTATION = r"""
module: patroni_cluster_info
short_description: Read who leads a Patroni cluster, who follows, and how far behind
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Reads members, roles, timelines, lags, waiting restarts and past promotions from one member's REST API.
  - With O(expect) it fails where the cluster is not so, after waiting up to O(wait) seconds for it. The task tells meanwhile what it
    waits for.
options:
  expect:
    description: What the cluster must look like.
    type: dict
    suboptions:
      leader:
        description: Whether there must be a leader that runs.
        type: bool
        default: true
      members:
        description: Names of members that must run or follow on the leader's timeline.
        type: list
        elements: str
        default: []
      minimum_synchronous:
        description: How many working synchronous or quorum standbys there must be at least.
        type: int
        default: 0
      maximum_lag:
        description: How far the O(expect.members) may be behind the leader, in bytes. Not checked if not given.
        type: int
  wait:
    description:
      - How long to wait until the cluster is as expected, in seconds.
      - With O(monitor_password) the time begins anew for as long as the members copy data.
    type: float
    default: 0
  wake:
    description: While waiting, make the member run its HA loop every second, and not only every C(loop_wait). A new cluster forms faster.
    type: bool
    default: false
    version_added: 0.3.0
  monitor_user:
    description: User of PostgreSQL with the role C(pg_monitor), whom the leader tells how far the copy of a new replica is.
    type: str
    default: rewinder
  monitor_password:
    description: Its password. Nobody is asked without it.
    type: str
  unit:
    description:
      - Name of Patroni's systemd unit on this host.
      - The last lines of its journal, and PostgreSQL's last FATAL messages, become part of the error.
    type: str
extends_documentation_fragment:
  - holdfast.persistence.patroni
attributes:
  check_mode:
    description: It only reads.
    support: full
  diff_mode:
    description: There is nothing to show.
    support: none
"""

EXAMPLES = r"""
- name: Find the leader
  holdfast.persistence.patroni_cluster_info:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
  register: cluster

- name: Wait until this member follows, for as long as it copies data
  holdfast.persistence.patroni_cluster_info:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
    wait: 300
    monitor_password: "{{ vault_monitor_password }}"
    expect:
      members: [node1]
    unit: patroni.service
"""

RETURN = r"""
scope:
  description: Name of the cluster, empty for Patroni 3.0.
  type: str
  returned: success
  sample: orders
leader:
  description: Name of the member that holds the leader lock, empty where there is none.
  type: str
  returned: success
  sample: node1
standby:
  description: Whether this is a standby cluster, whose leader replicates from another site.
  type: bool
  returned: success
  sample: false
  version_added: 0.3.0
timeline:
  description: The leader's timeline.
  type: int
  returned: success
  sample: 2
synchronous:
  description: Names of the synchronous or quorum standbys.
  type: list
  elements: str
  returned: success
  sample: [node2, node3]
pending_restart:
  description: Names of the members whose settings wait for a restart.
  type: list
  elements: str
  returned: success
  sample: [node3]
paused:
  description: Whether Patroni only watches (maintenance mode).
  type: bool
  returned: success
  sample: false
members:
  description: All members; lags are bytes behind the leader, null where unknown.
  type: list
  elements: dict
  returned: success
  sample:
    - {name: node1, role: leader, state: running, timeline: 1, lag: null, pending_restart: false}
    - {name: node2, role: quorum_standby, state: streaming, timeline: 1, lag: 0, pending_restart: false}
history:
  description: Past promotions, oldest first; C(lsn) is bytes.
  type: list
  elements: dict
  returned: success
  sample:
    - {timeline: 1, lsn: 50331808, reason: no recovery target specified, timestamp: "2026-11-26T04:12:43.511101+00:00", new_leader: node2}
config:
  description: The dynamic configuration, such as C(ttl), C(loop_wait) and C(synchronous_mode).
  type: dict
  returned: success
  sample: {ttl: 20, loop_wait: 5, retry_timeout: 5, synchronous_mode: quorum}
copies:
  description: Members that copy the leader's data, with O(monitor_password). C(total) is 0 where the leader has no estimate.
  type: list
  elements: dict
  returned: success
  sample:
    - {member: node2, bytes: 3221225472, total: 12884901888}
unmet:
  description: What of O(expect) is not so, one sentence each.
  type: list
  elements: str
  returned: always
  sample: [node1 is not a member yet]
"""

import contextlib
import functools
import time
from collections.abc import Callable

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.patroni import waking
from ..module_utils.patroni.cluster import Cluster, Expectation, parse_cluster, unmet
from ..module_utils.patroni.connection import argument_spec, client_of
from ..module_utils.patroni.rest import Client, PatroniError, UntrustedError
from ..module_utils.postgresql.observe import MONITOR, publish, read_copies
from ..module_utils.progress.note import Note
from ..module_utils.progress.work import BYTES
from ..module_utils.refusal import Refusal
from ..module_utils.systemd import journal

PAUSE_SECONDS = 0.5
# How often the leader's PostgreSQL is asked for its copies.
ASK_SECONDS = 5.0
WAKE_SECONDS = 1.0


def observe(client: Client, desired: Expectation | None) -> tuple[Cluster, tuple[str, ...]]:
    """Return the cluster and what of the wish is unmet; a member that doesn't answer meets no wish.

    Raises PatroniError where there is no wish and no answer, Refusal for an unknown answer.
    """
    try:
        cluster = parse_cluster(client.get("/cluster"))
        # After a restore Patroni 4.0.7 takes the leader's key one turn before it writes the configuration, which the result tells.
        if desired and not unmet(cluster, desired):
            client.get("/config")
    except PatroniError as error:
        if desired is None or isinstance(error, UntrustedError):
            raise
        return Cluster(), (str(error),)
    return cluster, unmet(cluster, desired) if desired else ()


def observe_until(
    client: Client,
    desired: Expectation | None,
    wait: float,
    copies: Callable[[Cluster], dict[str, tuple[int, int]]],
    wake: bool = False,
) -> tuple[Cluster, tuple[str, ...]]:
    """Return the same as observe(), repeated until nothing is unmet or wait seconds are over in which no copy went on."""
    deadline = time.monotonic() + wait
    asked = woken = 0.0
    done = total = 0
    with Note("Waiting for the cluster", unit=BYTES) as note:
        while True:
            cluster, lines = observe(client, desired)
            now = time.monotonic()
            if not lines or now >= deadline:
                return cluster, lines
            if now - asked >= ASK_SECONDS:
                asked = now
                awaited = [copied for name, copied in copies(cluster).items() if desired and name in desired.members]
                sent = sum(copied for copied, _all in awaited)
                if sent > done:
                    done, total, deadline = sent, sum(size for _copied, size in awaited), now + wait
            if wake and cluster.leader and now - woken >= WAKE_SECONDS:
                woken = now
                # The member may not have read the configuration yet; it then wakes by itself.
                with contextlib.suppress(PatroniError):
                    waking.wake([client], waking.call_of(client.get("/config")))
            note.publish(done, total, lines[0])
            time.sleep(PAUSE_SECONDS)


def end_of_journal(module: AnsibleModule, unit: str | None) -> str:
    """Return the last lines of a unit's journal as the end of an error message."""
    if not unit:
        return ""
    code, out, err = module.run_command([module.get_bin_path("journalctl", required=True), *journal.command(unit)])
    return f" The last lines of the journal of {unit}:\n{journal.excerpt(out) if code == 0 else err.strip()}"


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec=argument_spec(
            expect={
                "type": "dict",
                "options": {
                    "leader": {"type": "bool", "default": True},
                    "members": {"type": "list", "elements": "str", "default": []},
                    "minimum_synchronous": {"type": "int", "default": 0},
                    "maximum_lag": {"type": "int"},
                },
            },
            wait={"type": "float", "default": 0},
            wake={"type": "bool", "default": False},
            unit={"type": "str"},
            **MONITOR,
        ),
        supports_check_mode=True,
    )
    expect = module.params["expect"]
    desired = Expectation(**{**expect, "members": tuple(expect["members"])}) if expect else None
    try:
        client = client_of(module.params)
        copies = functools.partial(read_copies, params=module.params)
        cluster, lines = observe_until(client, desired, module.params["wait"], copies, module.params["wake"])
        if lines:
            message = "The cluster is not as expected: " + "; ".join(lines) + "."
            module.fail_json(msg=message + end_of_journal(module, module.params["unit"]), unmet=list(lines))
        result = publish(client, cluster, module.params)
    except (PatroniError, Refusal) as error:
        module.fail_json(msg=str(error), unmet=[])
    standby = any(member["role"] == "standby_leader" for member in result["members"])
    module.exit_json(changed=False, unmet=[], standby=standby, **result)


if __name__ == "__main__":
    main()
