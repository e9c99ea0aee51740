#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run the workload of a failover drill for one engine."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _failover_drill
short_description: Run the workload of a failover drill for one engine
author: The holdfast.persistence authors (@holdfast)
description:
  - For PostgreSQL, only O(ca_cert), O(client_cert) and O(password) of the connection options apply.
options:
  step:
    description:
      - V(prepare) creates the PostgreSQL role and table on the primary. V(clean) deletes them, or the Valkey keys.
      - V(locate) returns the primary and the replica count of the Valkey C(shards). It is the only step that runs in check mode.
      - V(start) starts the writers in the background. They stop when O(history) is deleted.
      - V(wait) waits until every route accepts writes. V(report) also returns the C(downtime) and the C(lost) writes of each route.
    type: str
    required: true
    choices: [prepare, locate, start, wait, report, clean]
  engine: {description: The engine to write to., type: str, required: true, choices: [postgresql, valkey]}
  routes: {description: "Lists of C(address:port) by name. The list V(valkey) is used to discover the primaries.", type: dict, default: {}}
  history: {description: File in which the writers record their attempts., type: path}
  login_port: {description: Port of the local PostgreSQL server., type: int, default: 5432}
  seconds: {description: Maximum number of seconds to wait for writes., type: int, default: 60}
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.sentinel
"""

EXAMPLES = r"""
# Private module.
"""

import os
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.service import fork_process

from ..module_utils.errors import OperationError
from ..module_utils.failover_drill import checker, workload
from ..module_utils.failover_drill.workload import NAME
from ..module_utils.host import polling
from ..module_utils.module_runner import run_module
from ..module_utils.postgresql.client import SqlClient
from ..module_utils.postgresql.scram import generate_verifier
from ..module_utils.postgresql.sql import quote_literal
from ..module_utils.valkey import connection

ARGUMENTS: dict[str, Any] = {
    "step": {"type": "str", "required": True, "choices": ["prepare", "locate", "start", "wait", "report", "clean"]},
    "engine": {"type": "str", "required": True, "choices": ["postgresql", "valkey"]},
    "routes": {"type": "dict", "default": {}},
    "history": {"type": "path"},
    "login_port": {"type": "int", "default": 5432},
    "seconds": {"type": "int", "default": 60},
    **connection.build_argument_spec(),
    **connection.SENTINEL_ARGUMENTS,
}
CREATE = f"""
CREATE ROLE {NAME} LOGIN PASSWORD %s; GRANT CONNECT ON DATABASE postgres TO {NAME};
CREATE SCHEMA {NAME}; GRANT USAGE ON SCHEMA {NAME} TO {NAME};
CREATE TABLE {NAME}.writes (value text); GRANT INSERT, SELECT ON {NAME}.writes TO {NAME}"""
# Without CASCADE, this fails instead of dropping anything that the drill did not create.
DROP = f"""
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{NAME}';
DROP TABLE {NAME}.writes; DROP SCHEMA {NAME}; REVOKE CONNECT ON DATABASE postgres FROM {NAME}; DROP ROLE {NAME}"""


def reconcile_table(params: dict[str, Any]) -> bool:
    """On the primary, drop the role and the table, and for `prepare` create them. Return whether anything changed."""
    with SqlClient(port=params["login_port"], timeout=params["seconds"]).connect() as server:
        if server.fetch_value("SELECT pg_is_in_recovery()"):
            return False
        if exists := server.fetch_value("SELECT to_regrole(%s) IS NOT NULL", NAME):
            server.execute(DROP)
        if params["step"] == "prepare":
            server.execute(CREATE % quote_literal(generate_verifier(workload.derive_password(params))))
    return exists or params["step"] == "prepare"


def start_writers(module: AnsibleModule) -> None:
    """Start a daemon with one thread for each route. It inherits the password, which is therefore never written to a file."""
    routes = workload.list_routes(module.params)
    os.makedirs(os.path.dirname(module.params["history"]), 0o755, exist_ok=True)
    with open(module.params["history"], "ab", buffering=0) as history:
        if fork_process() == 0:
            with ThreadPoolExecutor(len(routes)) as pool:
                pool.map(lambda route: workload.write_values(route, history), routes)
            module.exit_json()
    # Later steps learn the routes from the history, so each one must appear there.
    require_writes(module.params, len(routes))


def list_stalled_routes(params: dict[str, Any], count: int = 1) -> list[str]:
    """Wait until each of at least `count` routes and shards acknowledges a new write. On timeout, describe those that have not."""
    since = polling.clock.now()
    for _attempt in polling.poll(params["seconds"], 0.5):
        history = workload.read_history(params["history"])
        latest = {checker.get_availability_unit(one): one for one in history}
        stalled = [unit for unit in latest if not checker.has_served_all(history, [unit], since)]
        if len(latest) >= count and not stalled:
            return []
    return [f"{unit} ({latest[unit].problem or 'no response'})" for unit in stalled] or ["a route that never responded"]


def require_writes(params: dict[str, Any], count: int = 1) -> None:
    """Raise OperationError unless all routes accept writes."""
    if stalled := list_stalled_routes(params, count):
        raise OperationError(
            f"No write was acknowledged within {params['seconds']} s through {', '.join(stalled)}",
            f"Run check.yml, and verify that patroni_hba allows {NAME} to connect to the postgres database.",
        )


def measure_routes(params: dict[str, Any]) -> dict[str, Any]:
    """Return each route's longest time without an acknowledged write, and how many acknowledged writes it has lost."""
    require_writes(params)
    # The history is read first, because the writers are still running.
    history, final = workload.read_history(params["history"]), defaultdict[str, set[str]](set)
    for route in workload.list_routes(params):
        with closing(route.connect()) as stored:
            final[route.name].update(stored.read())
    writes = {name: [one for one in history if one.route == name] for name in params["routes"]}
    return {
        "downtime": {name: round(checker.find_longest_gap(own, 0, own[-1].end), 1) for name, own in writes.items()},
        "lost": {name: len(checker.find_lost_writes(own, final[name])) for name, own in writes.items()},
    }


def run(module: AnsibleModule) -> dict[str, Any]:
    """Run a step and return the module result. Raises OperationError, ValkeyError and OSError."""
    params, step = module.params, module.params["step"]
    if step == "locate":
        view = workload.query_valkey_topology(params)
        shards = ((one.address, one.port, len(view.list_replicas(one.id))) for one in view.primaries)
        return {"shards": [{"address": address, "port": port, "replicas": count} for address, port, count in shards]}
    if module.check_mode:
        return {}
    if step == "start":
        start_writers(module)
        return {"changed": True}
    if step in ("wait", "report"):
        return {"stalled": list_stalled_routes(params)} if step == "wait" else measure_routes(params)
    return {"changed": reconcile_table(params) if params["engine"] == "postgresql" else workload.delete_keys(params)}


def main() -> None:
    """Run the module."""
    run_module(run, ARGUMENTS, dict.fromkeys((OperationError, connection.ValkeyError, OSError), "{error}"))


if __name__ == "__main__":
    main()
