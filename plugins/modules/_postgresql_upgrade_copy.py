#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module with the steps of an upgrade of PostgreSQL into a copy that follows by logical replication."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_upgrade_copy
short_description: Copy a PostgreSQL cluster into its next major version while it works, and let the copy take over
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Each call does one step of C(upgrade_postgresql.yml) with C(upgrade_way=logical). A step that is done already does nothing, so that an
    interrupted upgrade continues where it stopped. The steps after the switch are those of M(holdfast.persistence._postgresql_upgrade).
  - The copy runs beside the old server on the primary's host, and has standbys on the other hosts. Logical replication brings the rows
    and each change. Clients wait for the switch alone, which does not depend on the size of the data.
  - It goes where C(pg_upgrade) can't, such as to a new version of an older release round. The old data stays as it is.
options:
  step:
    description:
      - V(plan) tells what prevents a copy here. With O(lead) it also asks both versions, and tries the schemas in an empty cluster.
      - V(make) lets an empty copy run on the primary's host, and with O(source) a standby of it on another one.
      - V(copy) copies roles, schemas and rows, builds indexes and makes statistics. It may take hours, and clients work meanwhile.
      - V(prove) compares schemas and tables while clients work, and tries what comes last. V(switch) needs it.
      - V(switch) lets clients wait, gives the copy what it lacks, stops the old server and lets Patroni lead with the copy. On the other
        hosts, without O(lead), it ends Patroni as soon as the old primary goes.
      - V(tidy) takes away what the copy needed of the old server, once that leads again.
    type: str
    choices: [plan, make, copy, prove, switch, tidy]
    required: true
  lead:
    description: Whether this host has the cluster's primary.
    type: bool
    default: false
  plan:
    description: What O(step=plan) returned on the primary, for O(step=make).
    type: dict
    default: {}
  beside:
    description: Port of the copy's servers until they take the old ones' place.
    type: int
    default: 15432
  source:
    description: The copy's primary, for O(step=make) on the other hosts.
    type: dict
    suboptions:
      host:
        description: Its address.
        type: str
        required: true
      beside:
        description: The port that it has now.
        type: int
        default: 15432
      port:
        description: The port that it will have.
        type: int
        default: 5432
      system:
        description: Its system identifier, which O(step=make) returned there in RV(state).
        type: str
        required: true
  compare_seconds:
    description: How long O(step=prove) may compare tables, the small ones first, in seconds. 0 means that none are compared.
    type: float
    default: 60
  replica:
    description: With O(step=switch), which replica must follow before clients write, V(synchronous) where commits wait for one.
    type: str
    choices: [none, streaming, synchronous]
    default: none
  patience:
    description: Without O(lead), how long O(step=switch) waits until the old primary goes, in seconds.
    type: float
    default: 30
  pools:
    description:
      - The PgBouncers whose clients wait, if any. Each needs a timer that resumes it, M(holdfast.persistence.pgbouncer_pool) with V(armed).
    type: dict
    suboptions:
      hosts:
        description: Addresses by name of the balancers.
        type: dict
        required: true
      port:
        description: PgBouncer's port.
        type: int
        default: 6432
      user:
        description: User, one of PgBouncer's C(admin_users).
        type: str
        default: pgbouncer_console
      password:
        description: Its password.
        type: str
        required: true
      pause_timeout:
        description: How long transactions may last until the switch is given up, in seconds.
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
- name: See what prevents a copy in PostgreSQL 18, on the primary
  holdfast.persistence._postgresql_upgrade_copy:
    step: plan
    lead: true
    old: {version: 17, data_dir: /var/lib/postgresql/17/lab, bin_dir: /usr/lib/postgresql/17/bin}
    new: {version: 18, data_dir: /var/lib/postgresql/18/lab, bin_dir: /usr/lib/postgresql/18/bin}
  register: plan

- name: Let a standby of the copy run on another host
  holdfast.persistence._postgresql_upgrade_copy:
    step: make
    plan: "{{ plan.plan }}"
    source: {host: 192.0.2.11, system: "7722041301211106877"}
    old: {version: 17, data_dir: /var/lib/postgresql/17/lab, bin_dir: /usr/lib/postgresql/17/bin}
    new: {version: 18, data_dir: /var/lib/postgresql/18/lab, bin_dir: /usr/lib/postgresql/18/bin}
"""

RETURN = r"""
state:
  description: The upgrade on this host, and how far it is (C(reached)). Empty where there is none.
  type: dict
  returned: success
  sample: {old: "17", new: "18", way: logical, reached: prepared, primary: true, system: "7722041301211106877"}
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
  description: What prevents a copy, a sentence each.
  type: list
  elements: str
  returned: O(step=plan)
  sample: []
plan:
  description:
    - What the other steps need, and for the operator the bytes to copy, how long that takes (C(copying)) and how long clients will wait
      (C(stop)), in seconds.
    - C(restarts) says that the old server has to restart first, to get another C(wal_level). C(keyless) are tables without a key, whose
      changed rows cost more than those of others.
    - Empty where the new version is not installed yet.
  type: dict
  returned: O(step=plan) with O(lead)
  sample:
    bytes: 1073741824
    copying: 27.0
    stop: 5.0
    restarts: true
    keyless: ["orders: public.log"]
    databases: 2
    tables: 2
    carried: {max_connections: "200"}
    base: {}
busy:
  description: How many tables changed whenever they were compared, or were not compared for lack of time.
  type: int
  returned: O(step=prove)
  sample: 2
seconds:
  description: How long clients have waited.
  type: float
  returned: O(step=switch) with O(lead)
  sample: 3.9
opened:
  description:
    - Whether clients write to the new version. Otherwise no replica followed in time, and M(holdfast.persistence._postgresql_upgrade) lets
      them in.
  type: bool
  returned: O(step=switch) with O(lead)
  sample: true
"""

import os
from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.etcd.client import EtcdError
from ..module_utils.patroni.rest import PatroniError
from ..module_utils.pgbouncer.remote import OPTION, open_pools
from ..module_utils.postgresql.reader import find_driver
from ..module_utils.postgresql.upgrade import steps
from ..module_utils.postgresql.upgrade.host import Host
from ..module_utils.postgresql.upgrade.logical import planning, prerequisites, queries
from ..module_utils.postgresql.upgrade.logical.copy_servers import Beside, Source
from ..module_utils.postgresql.upgrade.logical.copying import Copying
from ..module_utils.postgresql.upgrade.logical.switching import Switch, step_aside
from ..module_utils.postgresql.upgrade.logical.traces import Traces
from ..module_utils.postgresql.upgrade.logical.verification import prove
from ..module_utils.postgresql.upgrade.options import argument_spec, host_of, jobs_of, reported_of
from ..module_utils.refusal import Refusal

ANSWER_SECONDS = 5.0


class Step:
    """The steps that change something, by their names. Each returns what the module tells beside the state."""

    def __init__(self, params: Mapping[str, Any], host: Host) -> None:
        self._params, self._host = params, host
        self._beside = Beside(host, params["beside"])

    def make(self) -> dict[str, Any]:
        """Let an empty copy run, or a standby of it. Raises Refusal, OSError."""
        source = Source(**self._params["source"]) if self._params["source"] else None
        return {"changed": self._beside.make(self._params["plan"], source)}

    def copy(self) -> dict[str, Any]:
        """Copy everything. Raises Refusal, OSError."""
        return {"changed": Copying(self._beside, jobs_of(self._params)).copy()}

    def prove(self) -> dict[str, Any]:
        """Compare both versions. Raises Refusal, OSError."""
        return {"busy": prove(self._beside, self._params["compare_seconds"])}

    def switch(self) -> dict[str, Any]:
        """Let the copy take over, or leave where a replica is. Raises Refusal, OSError, EtcdError, PatroniError."""
        if not self._params["lead"]:
            step_aside(self._beside, self._params["patience"])
            return {}
        pools = self._params["pools"]
        rest = self._beside.member["restapi"]
        found = open_pools(find_driver(), pools, rest["cafile"], rest["certfile"], ANSWER_SECONDS) if pools else None
        seconds = pools["pause_timeout"] if pools else 0.0
        return Switch(self._beside, self._params["config_file"], found, seconds, self._params["replica"]).run()

    def tidy(self) -> None:
        """Take away what the copy needed. Raises Refusal."""
        if self._host.new.exists:
            self._host.new.stop()
        Traces(self._host.old, self._host.state.get("system", "")).remove_all()


def plan(host: Host, params: Mapping[str, Any]) -> dict[str, Any]:
    """Tell what prevents a copy. Raises Refusal, OSError."""
    size = int(host.old.ask(queries.SIZE)) if host.old.exists and not steps.is_under_way(host.state) else 0
    found: dict[str, Any] = {"problems": host.obstacles(prerequisites.room_needed(size))}
    if params["lead"]:
        installed = os.path.exists(os.path.join(host.new.bin_dir, "initdb"))
        asked = planning.make(host.old, host.new, params["accept"], jobs_of(params)).to_dict() if installed else {}
        found = {"problems": [*found["problems"], *asked.pop("problems", [])], "plan": asked}
    return found


def run(module: AnsibleModule) -> dict[str, Any]:
    """Do what is left of a step, in check mode nothing of it. Raises Refusal, OSError, EtcdError, PatroniError."""
    params, name = module.params, module.params["step"]
    with host_of(params) as host:
        if name == "plan":
            return {"changed": False, **reported_of(host.state), **plan(host, params)}
        left = steps.is_left(name, host.state)
        reported = {"changed": left}
        if left and not module.check_mode:
            reported.update(getattr(Step(params, host), name)() or {})
        return {**reported, **reported_of(host.state)}


def main() -> None:
    """Run the module."""
    source = {
        "host": {"type": "str", "required": True},
        "beside": {"type": "int", "default": 15432},
        "port": {"type": "int", "default": 5432},
        "system": {"type": "str", "required": True},
    }
    module = AnsibleModule(
        argument_spec=argument_spec(
            step={"type": "str", "required": True, "choices": ["plan", "make", "copy", "prove", "switch", "tidy"]},
            lead={"type": "bool", "default": False},
            plan={"type": "dict", "default": {}},
            beside={"type": "int", "default": 15432},
            source={"type": "dict", "options": source},
            compare_seconds={"type": "float", "default": 60},
            replica={"type": "str", "default": "none", "choices": ["none", "streaming", "synchronous"]},
            patience={"type": "float", "default": 30},
            pools=OPTION,
        ),
        supports_check_mode=True,
    )
    try:
        module.exit_json(**run(module))
    except (Refusal, OSError, EtcdError, PatroniError) as error:
        module.fail_json(msg=f"{module.params['step']}: {error}")


if __name__ == "__main__":
    main()
