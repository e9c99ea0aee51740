#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run the per-host steps of a PostgreSQL major upgrade."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_upgrade
short_description: Run a PostgreSQL major upgrade step on a Patroni member
author: The holdfast.persistence authors (@holdfast)
description:
  - Runs one step of C(upgrade_postgresql.yml) unless it is already complete, and returns the host's upgrade record in C(state).
options:
  step:
    description: The step to run. V(inspect) only returns the record. See C(STEPS) in the module for the others.
    type: str
    choices: [inspect, plan, prepare, stop, upgrade, link, start, sort, open, statistics, done, back, forget, cleanup]
    required: true
  position:
    description: LSN of the primary's last checkpoint. Used by O(step=stop) on replicas.
    type: str
    default: ""
  catalogs:
    description:
      - Base64-encoded C(catalogs.tar.gz) archive created by O(step=upgrade) on the primary. Used by O(step=link).
      - If omitted, the file must already exist on the replica.
    type: str
  wait_timeout:
    description: Maximum number of seconds to wait for a replica to receive the final WAL in O(step=stop), or to start streaming in
      O(step=open).
    type: float
    default: 10
  statistics_seconds:
    description: Maximum number of seconds to spend collecting initial statistics in O(step=sort). Set to V(0) to skip collection.
    type: float
    default: 5
extends_documentation_fragment:
  - holdfast.persistence.postgresql_upgrade
"""

EXAMPLES = r"""
# Private module.
"""

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.postgresql_upgrade import cutover, data_directory, planning, post_upgrade
from ..module_utils.postgresql_upgrade.host import UpgradeHost
from ..module_utils.postgresql_upgrade.step_runner import Steps, build_argument_spec, report_plan, run_upgrade_step

# Timeout for the server to accept writes after Patroni starts.
PROMOTION_SECONDS = 60.0


def try_pg_upgrade(host: UpgradeHost, _params: Mapping[str, Any]) -> dict[str, Any]:
    """Upgrade the stopped primary's data, and return any error as `problem`. Raises OSError."""
    try:
        data_directory.upgrade_primary(host)
    except OperationError as error:
        return {"problem": str(error)}
    return {"problem": ""}


def reindex_new_primary(host: UpgradeHost, params: Mapping[str, Any]) -> None:
    """Rebuild the indexes whose sort order may have changed, and collect initial statistics. Raises OperationError."""
    cutover.wait_until_primary(host.new, PROMOTION_SECONDS)
    post_upgrade.rebuild_collated_indexes(host.new, host.state["moved"], host.jobs)
    post_upgrade.collect_minimal_statistics(host.new, host.jobs, params["statistics_seconds"])


def allow_clients_after_replica(host: UpgradeHost, params: Mapping[str, Any]) -> None:
    """Allow client connections once the required replica is streaming. Raises OperationError, OSError, PatroniError."""
    cutover.wait_for_replica(host, params["replica"], params["wait_timeout"])
    cutover.allow_clients(host)
    host.run_systemctl("reload")


def analyze_databases(host: UpgradeHost, _params: Mapping[str, Any]) -> dict[str, Any]:
    """Collect the statistics that pg_upgrade does not preserve, and return the outdated `extensions`. Raises OperationError."""
    post_upgrade.collect_statistics(host.new, host.jobs)
    return {"extensions": post_upgrade.find_outdated_extensions(host.new)}


STEPS: Steps = {
    "plan": lambda host, params: report_plan(host, params, planning.plan_upgrade),
    "prepare": lambda host, params: data_directory.checkpoint_and_initdb(host, params["plan"], lead=params["lead"]),
    "stop": lambda host, params: data_directory.stop_member(host, params["position"], params["wait_timeout"]),
    "upgrade": try_pg_upgrade,
    "link": lambda host, params: data_directory.hard_link_replica_data(host, params["catalogs"]),
    "start": lambda host, params: cutover.start_new_version(host, lead=params["lead"]),
    "sort": reindex_new_primary,
    "open": allow_clients_after_replica,
    "statistics": analyze_databases,
    "done": lambda host, _params: cutover.finish_upgrade(host),
    "back": lambda host, params: cutover.roll_back(host, params["accept"], lead=params["lead"]),
    "forget": lambda host, params: cutover.discard_upgrade(host, params["accept"]),
    "cleanup": lambda host, _params: cutover.delete_old_data(host),
}


def main() -> None:
    """Run the module."""
    argument_spec = build_argument_spec(
        step={"type": "str", "required": True, "choices": ["inspect", *STEPS]},
        position={"type": "str", "default": ""},
        catalogs={"type": "str", "no_log": True},
        wait_timeout={"type": "float", "default": 10},
        statistics_seconds={"type": "float", "default": 5},
    )
    run_upgrade_step(AnsibleModule(argument_spec=argument_spec, supports_check_mode=True), STEPS)


if __name__ == "__main__":
    main()
