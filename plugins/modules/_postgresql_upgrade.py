#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module with the steps of an upgrade of PostgreSQL that happen on one host."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_upgrade
short_description: Take one host through the steps of an upgrade of PostgreSQL in a Patroni cluster
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Each call does one step of C(upgrade_postgresql.yml). A step that is done already does nothing, so that an interrupted upgrade goes
    on where it stopped.
  - The data is upgraded in place by C(pg_upgrade --link). Replicas build theirs from their own files and the primary's catalogs.
  - The old data directory is kept until O(step=cleanup).
options:
  step:
    description:
      - V(inspect) tells how far an upgrade is here.
      - V(plan) tells what prevents one. With O(lead) it also asks both versions, while the cluster serves, and tries the schema in an empty
        cluster of the new version.
      - V(prepare) makes the new cluster on the primary, and a checkpoint everywhere.
      - V(stop) stops Patroni and PostgreSQL. Patroni must be paused.
      - V(upgrade) runs C(pg_upgrade) on the stopped primary. What it refuses is returned as RV(problem).
      - V(link) builds the new data of a replica.
      - V(start) starts Patroni on the new data. With O(lead) no client gets in.
      - V(sort) waits until the new version leads, builds indexes anew whose order may have moved, and makes first statistics.
      - V(open) lets clients in. From then on there is no way back.
      - V(statistics) makes those that C(pg_upgrade) leaves out.
      - V(done) writes down that the upgrade is finished.
      - V(back) gives the old data its place again. V(forget) ends an upgrade that went back.
      - V(cleanup) deletes the old data.
    type: str
    choices: [inspect, plan, prepare, stop, upgrade, link, start, sort, open, statistics, done, back, forget, cleanup]
    required: true
  plan:
    description: What O(step=plan) returned, for O(step=prepare) on the primary.
    type: dict
    default: {}
  position:
    description: With O(step=stop) on a replica, the position of the primary's last checkpoint.
    type: str
    default: ""
  catalogs:
    description:
      - With O(step=link), the file C(catalogs.tar.gz) that O(step=upgrade) wrote on the primary, in Base64.
      - Without it the file has to be on the replica already.
    type: str
  patience:
    description: How long a replica may take to receive the last WAL with O(step=stop), and to follow with O(step=open), in seconds.
    type: float
    default: 10
  lead:
    description: Whether this host has the cluster's data, for O(step=plan), O(step=prepare), O(step=start) and O(step=back).
    type: bool
    default: false
  replica:
    description: With O(step=open), which replica must follow before clients write, V(synchronous) where commits wait for one.
    type: str
    choices: [none, streaming, synchronous]
    default: none
  statistics_seconds:
    description: How long O(step=sort) may take for first statistics, in seconds. 0 means that none are made.
    type: float
    default: 5
extends_documentation_fragment:
  - holdfast.persistence.postgresql_upgrade
attributes:
  check_mode:
    description: Says what the step would do and does nothing; V(plan) is computed.
    support: full
  diff_mode:
    description: There is no diff.
    support: none
"""

EXAMPLES = r"""
- name: See what prevents an upgrade to PostgreSQL 17, on the primary
  holdfast.persistence._postgresql_upgrade:
    step: plan
    lead: true
    old: {version: 15, data_dir: /var/lib/postgresql/15/lab, bin_dir: /usr/lib/postgresql/15/bin}
    new: {version: 17, data_dir: /var/lib/postgresql/17/lab, bin_dir: /usr/lib/postgresql/17/bin}
  register: plan

- name: See how far an upgrade is
  holdfast.persistence._postgresql_upgrade:
    step: inspect
"""

RETURN = r"""
state:
  description: The upgrade on this host, and how far it is (C(reached)). Empty where there is none.
  type: dict
  returned: success
  sample: {old: "15", new: "17", reached: ready, primary: true, position: 0/31D5D98, late: false, shares: true}
under_way:
  description: Whether an upgrade has begun here and is not finished.
  type: bool
  returned: success
  sample: true
can_lead_back:
  description: Whether the old data here is whole and all that clients have written.
  type: bool
  returned: success
  sample: true
problems:
  description: What prevents the upgrade, a sentence each.
  type: list
  elements: str
  returned: O(step=plan)
  sample: []
plan:
  description:
    - Settings for the new cluster, indexes that are built anew before clients write, and how long clients will wait, in seconds.
    - Empty where the new version is not installed yet.
  type: dict
  returned: O(step=plan) with O(lead)
  sample:
    seconds: 14.2
    moved: [{database: orders, kind: index, name: public.names_pkey, bytes: 8192}]
    carried: {max_connections: "200"}
    base: {}
problem:
  description: Why C(pg_upgrade) did not upgrade the data, empty where it did. O(step=back) returns to the old version then.
  type: str
  returned: O(step=upgrade)
  sample: ""
extensions:
  description: Extensions that have a newer release than the one in the database, by database.
  type: dict
  returned: O(step=statistics)
  sample: {orders: [pg_stat_statements]}
"""

import base64
import os
from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.etcd.client import EtcdError
from ..module_utils.patroni.rest import PatroniError
from ..module_utils.postgresql.upgrade import after, cutover, data_transfer, planning, steps, stopping
from ..module_utils.postgresql.upgrade.host import Host
from ..module_utils.postgresql.upgrade.options import argument_spec, host_of, jobs_of, places_of, reported_of
from ..module_utils.refusal import Refusal

# From the start of Patroni until its server takes writes.
LEAD_SECONDS = 60.0


class Step:
    """The steps that change something, by their names. Each returns what the module tells beside the state."""

    def __init__(self, params: Mapping[str, Any], host: Host) -> None:
        self._params, self._host = params, host
        self._jobs = jobs_of(params)

    def prepare(self) -> None:
        """Make the new cluster. Raises Refusal, OSError."""
        stopping.prepare(self._host, self._params["plan"], lead=self._params["lead"])

    def stop(self) -> None:
        """Stop Patroni, which leaves PostgreSQL alone while it is paused, then that. Raises Refusal, OSError."""
        self._host.save(reached=steps.STOPPING)
        self._host.systemctl("stop")
        stopping.stop(self._host, self._params["position"], self._params["patience"], disable=True)

    def upgrade(self) -> dict[str, Any]:
        """Upgrade the data. Raises OSError."""
        try:
            stopping.upgrade(self._host, self._jobs)
        except Refusal as error:
            return {"problem": str(error)}
        return {"problem": ""}

    def link(self) -> None:
        """Build a replica's data. Raises OSError."""
        if self._params["catalogs"]:
            data_transfer.keep(self._host.places.archive, base64.b64decode(self._params["catalogs"]))
        stopping.link(self._host)

    def start(self) -> None:
        """Start Patroni on the new data. Raises Refusal, OSError, EtcdError."""
        if not steps.reached(self._host.state, steps.STARTED):
            if steps.is_copy(self._host.state):
                if not steps.reached(self._host.state, steps.STOPPED):
                    # A killed run has left the old server alone: nobody knows whether it has everything.
                    self._host.systemctl("disable", "--now")
                    self._host.old.stop()
                    self._host.save(late=True)
                self._host.take_place()
            cutover.start(self._host, self._params["config_file"], lead=self._params["lead"])
        # In this order Patroni starts while systemd reads its units anew, which takes a second.
        self._host.systemctl("start")
        self._host.systemctl("enable")
        self._host.save(reached=steps.RUNNING)

    def sort(self) -> None:
        """Build indexes anew. Raises Refusal."""
        cutover.wait_until_leading(self._host.new, LEAD_SECONDS)
        after.sort_anew(self._host.new, self._host.state["moved"], self._jobs)
        after.first_statistics(self._host.new, self._jobs, self._params["statistics_seconds"])

    def open(self) -> None:
        """Let clients in. Raises Refusal, OSError, PatroniError."""
        desired, config_file = self._params["replica"], self._params["config_file"]
        if desired != "none":
            patience = self._params["patience"]
            cutover.wait_for_replica(self._host, config_file, synchronous=desired == "synchronous", seconds=patience)
        cutover.let_in(self._host, config_file)
        self._host.systemctl("reload")

    def statistics(self) -> dict[str, Any]:
        """Make statistics. Raises Refusal."""
        after.statistics(self._host.new, self._jobs)
        return {"extensions": after.old_extensions(self._host.new)}

    def done(self) -> None:
        """End the upgrade. Raises OSError."""
        cutover.end(self._host)

    def back(self) -> None:
        """Return to the old data. Raises Refusal, OSError, EtcdError."""
        steps.refuse_back(self._host.state, self._params["accept"])
        self._host.systemctl("disable", "--now")
        cutover.back(self._host, self._params["config_file"], lead=self._params["lead"])

    def forget(self) -> None:
        """End an upgrade that went back. Raises Refusal, OSError."""
        steps.refuse_back(self._host.state, self._params["accept"])
        cutover.forget(self._host)

    def cleanup(self) -> None:
        """Delete the old data. Raises Refusal, OSError."""
        cutover.clean_up(self._host)


def plan(host: Host, params: Mapping[str, Any]) -> dict[str, Any]:
    """Tell what prevents an upgrade. Raises Refusal, OSError."""
    found: dict[str, Any] = {"problems": host.obstacles()}
    if params["lead"]:
        installed = os.path.exists(os.path.join(host.new.bin_dir, "pg_upgrade"))
        asked = planning.make(host.old, host.new, params["accept"], jobs_of(params)).to_dict() if installed else {}
        found = {"problems": [*found["problems"], *asked.pop("problems", [])], "plan": asked}
    return found


def run(module: AnsibleModule) -> dict[str, Any]:
    """Do what is left of a step, in check mode nothing of it. Raises Refusal, OSError, EtcdError."""
    params, name = module.params, module.params["step"]
    if name == "inspect":
        return {"changed": False, **reported_of(places_of(params).read())}
    with host_of(params) as host:
        if name == "plan":
            return {"changed": False, **reported_of(host.state), **plan(host, params)}
        left = steps.is_left(name, host.state)
        reported = getattr(Step(params, host), name)() or {} if left and not module.check_mode else {}
        return {"changed": left, **reported_of(host.state), **reported}


def main() -> None:
    """Run the module."""
    names = ["inspect", "plan", "prepare", "stop", "upgrade", "link", "start", "sort", "open", "statistics", "done"]
    module = AnsibleModule(
        argument_spec=argument_spec(
            step={"type": "str", "required": True, "choices": [*names, "back", "forget", "cleanup"]},
            plan={"type": "dict", "default": {}},
            position={"type": "str", "default": ""},
            catalogs={"type": "str", "no_log": True},
            patience={"type": "float", "default": 10},
            lead={"type": "bool", "default": False},
            replica={"type": "str", "default": "none", "choices": ["none", "streaming", "synchronous"]},
            statistics_seconds={"type": "float", "default": 5},
        ),
        supports_check_mode=True,
    )
    try:
        module.exit_json(**run(module))
    except (Refusal, OSError, EtcdError, PatroniError) as error:
        module.fail_json(msg=f"{module.params['step']}: {error}")


if __name__ == "__main__":
    main()
