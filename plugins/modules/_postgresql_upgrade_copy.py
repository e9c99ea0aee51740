#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run the steps of a PostgreSQL major upgrade using logical replication."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_upgrade_copy
short_description: Upgrade a running PostgreSQL cluster using logical replication
author: The holdfast.persistence authors (@holdfast)
description:
  - Runs one step of C(upgrade_postgresql.yml) with C(upgrade_method=logical) unless it is already complete.
    M(holdfast.persistence._postgresql_upgrade) handles the steps after the cutover.
options:
  step:
    description: The step to run. See C(STEPS) in the module. V(verify) must run before V(switch).
    type: str
    choices: [plan, make, copy, verify, switch, tidy, outdate, reverse, compare, drain, detach, stop_old, unpublish]
    required: true
  target_port:
    description: Temporary port used by the new servers until cutover.
    type: int
    default: 15432
  source:
    description: The new primary to replicate from. Used by O(step=make) on the other hosts.
    type: dict
    suboptions:
      host:
        description: Address of the new primary.
        type: str
        required: true
      target_port:
        description: Port that the new primary listens on before the cutover.
        type: int
        default: 15432
      port:
        description: Port that the new primary listens on after the cutover.
        type: int
        default: 5432
      system:
        description: System identifier of the new primary, as returned in C(state) by O(step=make).
        type: str
        required: true
  compare_seconds:
    description: Maximum number of seconds to spend comparing tables in O(step=verify). The smallest tables are compared first. Set to V(0)
      to skip the comparison.
    type: float
    default: 60
  reverse_address:
    description: The libpq parameters with which the old version connects to the new one. Without them, O(step=verify) prepares no
      reverse replication.
    type: dict
    default: {}
  wait_timeout:
    description: Maximum number of seconds that O(step=switch) waits for the old primary to stop. Ignored if O(lead) is set.
    type: float
    default: 30
  pools:
    description:
      - PgBouncer instances to pause. First run M(holdfast.persistence.pgbouncer_pool) with V(state=armed) on each instance, so that it
        resumes automatically if the cutover is interrupted.
extends_documentation_fragment:
  - holdfast.persistence.postgresql_upgrade
  - holdfast.persistence.patroni.pools
"""

EXAMPLES = r"""
# Private module.
"""

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.pgbouncer.remote_pools import POOLS_OPTION, connect_remote_pools
from ..module_utils.postgresql_upgrade import stages
from ..module_utils.postgresql_upgrade.host import UpgradeHost
from ..module_utils.postgresql_upgrade.logical import planning, prerequisites, queries
from ..module_utils.postgresql_upgrade.logical.initial_sync import InitialSync
from ..module_utils.postgresql_upgrade.logical.old_server import OldServer, unpublish_all
from ..module_utils.postgresql_upgrade.logical.replication_objects import ReplicationObjects
from ..module_utils.postgresql_upgrade.logical.switchover import LogicalSwitchover, stop_replica_patroni
from ..module_utils.postgresql_upgrade.logical.target_server import TargetPrimary, TargetServer
from ..module_utils.postgresql_upgrade.logical.verification import verify_replicated_data
from ..module_utils.postgresql_upgrade.step_runner import Steps, build_argument_spec, report_plan, run_upgrade_step

CONSOLE_TIMEOUT_SECONDS = 5.0


def report_copy_plan(host: UpgradeHost, params: Mapping[str, Any]) -> dict[str, Any]:
    """Return the upgrade blockers and, on the primary, the plan. Raises OperationError, OSError."""
    is_running = host.old.has_data_directory and not stages.is_upgrading(host.state)
    size = int(host.old.query(queries.SIZE)) if is_running else 0
    return report_plan(host, params, planning.plan_upgrade, prerequisites.estimate_disk_space(size))


def create_target_server(host: UpgradeHost, params: Mapping[str, Any]) -> dict[str, Any]:
    """Create and start an empty copy or its standby. Raises OperationError, OSError."""
    source = TargetPrimary(**params["source"]) if params["source"] else None
    return {"changed": TargetServer(host, params["target_port"]).create_unless_reusable(params["plan"], source)}


def switch_to_copy(host: UpgradeHost, params: Mapping[str, Any]) -> Mapping[str, Any]:
    """Cut over on the primary, or stop Patroni on a replica. Raises OperationError, OSError, EtcdError, PatroniError.

    The primary returns `opened` as false if no replica streamed in time. _postgresql_upgrade must then allow connections.
    """
    target, pools = TargetServer(host, params["target_port"]), params["pools"]
    if not params["lead"]:
        stop_replica_patroni(target, params["wait_timeout"])
        return {}
    rest = target.member["restapi"]
    consoles = connect_remote_pools(pools, rest["cafile"], rest["certfile"], CONSOLE_TIMEOUT_SECONDS) if pools else None
    return LogicalSwitchover(target, consoles, pools["pause_timeout"] if pools else 0.0, params["replica"]).cut_over()


def drop_replication_objects(host: UpgradeHost, _params: Mapping[str, Any]) -> None:
    """Remove the upgrade's replication objects from the old server, once it is the primary again. Raises OperationError."""
    if host.new.has_data_directory:
        host.new.stop()
    ReplicationObjects(host.old, host.state.get("system", "")).drop_in_all_databases()


def try_reverse_replication(host: UpgradeHost, params: Mapping[str, Any]) -> dict[str, str]:
    """Start the reverse replication, and return any error as `problem`, because the new version still needs its backup. Raises OSError."""
    try:
        OldServer(host, params["target_port"]).start_replication(params["reverse_address"])
    except OperationError as error:
        return {"problem": str(error)}
    return {"problem": ""}


STEPS: Steps = {
    "plan": report_copy_plan,
    "make": create_target_server,
    "copy": lambda host, params: {"changed": InitialSync(TargetServer(host, params["target_port"])).copy_databases()},
    "verify": lambda host, params: verify_replicated_data(
        TargetServer(host, params["target_port"]), params["compare_seconds"], reverse=bool(params["reverse_address"])
    ),
    "switch": switch_to_copy,
    "tidy": drop_replication_objects,
    "outdate": lambda host, params: host.save_state(outdated=params["plan"]["slots"]),
    "reverse": try_reverse_replication,
    "compare": lambda host, params: OldServer(host, params["target_port"]).compare(
        params["reverse_address"], params["stall_timeout"]
    ),
    "drain": lambda host, params: OldServer(host, params["target_port"]).drain(),
    "detach": lambda host, params: OldServer(host, params["target_port"]).detach(
        accepts_loss=stages.ACCEPT_LOST_WRITES in params["accept"]
    ),
    "stop_old": lambda host, _params: host.old.stop(),
    "unpublish": lambda host, _params: unpublish_all(host.new),
}


def main() -> None:
    """Run the module."""
    source = {
        "host": {"type": "str", "required": True},
        "target_port": {"type": "int", "default": 15432},
        "port": {"type": "int", "default": 5432},
        "system": {"type": "str", "required": True},
    }
    argument_spec = build_argument_spec(
        step={"type": "str", "required": True, "choices": list(STEPS)},
        target_port={"type": "int", "default": 15432},
        source={"type": "dict", "options": source},
        compare_seconds={"type": "float", "default": 60},
        reverse_address={"type": "dict", "default": {}},
        wait_timeout={"type": "float", "default": 30},
        pools=POOLS_OPTION,
    )
    run_upgrade_step(AnsibleModule(argument_spec=argument_spec, supports_check_mode=True), STEPS)


if __name__ == "__main__":
    main()
