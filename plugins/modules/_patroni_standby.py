#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Promote a standby cluster, or demote a cluster to a standby."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _patroni_standby
short_description: Promote a standby cluster, or demote a cluster to a standby
author: The holdfast.persistence authors (@holdfast)
description:
  - Run this module on the leader. It checks the other site, waits for replication to catch up, and updates C(standby_cluster) in Patroni's
    configuration.
  - On failure, the module still reports a change if the configuration may have been updated.
options:
  state:
    description: Desired role of the cluster.
    type: str
    choices: [primary, standby]
    required: true
  upstream:
    description: Value of C(standby_cluster) when the desired role is V(standby). Must include C(host) and C(port).
    type: dict
  rewind_password:
    description: Password of the C(rewinder) user at the other site.
    type: str
  allow_two_primaries:
    description: Whether to promote even if the other site still has a running primary.
    type: bool
    default: false
  checkpoint:
    description: Shutdown checkpoint LSN of the stopped upstream server. WAL must be replayed up to this LSN before promotion. If set, the
      upstream server is not contacted, and an error before the promotion is requested is returned as C(problem) instead of failing.
    type: str
  wait:
    description: Maximum number of seconds to wait for replication to catch up.
    type: float
    default: 60
  port:
    description: Port of the local PostgreSQL server.
    type: int
    default: 5432
extends_documentation_fragment:
  - holdfast.persistence.patroni
"""

EXAMPLES = r"""
# Private module.
"""

from collections.abc import Callable, Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import poll
from ..module_utils.patroni.cluster import parse_cluster
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.rest import PatroniError
from ..module_utils.postgresql import standby_cluster
from ..module_utils.postgresql.client import SqlClient, SqlError, build_tls_parameters
from ..module_utils.postgresql.sql import quote_literal

# Patroni acts in its next loop. A demotion includes a shutdown checkpoint and possibly pg_rewind.
ROLE_CHANGE_SECONDS = 180


def query_site_leader(server: SqlClient) -> standby_cluster.SiteReplicationState:
    """Query a site's leader. Raises OperationError."""
    try:
        with server.connect() as connection:
            return standby_cluster.SiteReplicationState(*connection.fetch_rows(standby_cluster.QUERY)[0])
    except SqlError as error:
        raise OperationError(f"Cannot query PostgreSQL at {server.host}: {error.reason}") from error


def poll_tolerating_restarts(condition: Callable[[], object], seconds: float, problem: str) -> None:
    """Wait for a condition whose query may fail while a server restarts. Raises OperationError."""
    for _attempt in poll(seconds, 0.2):
        try:
            if condition():
                return
            reason = ""
        except (PatroniError, OperationError) as error:
            reason = f" ({error})"
    raise OperationError(
        f"{problem} after {seconds:g} s{reason}", "Check journalctl -u patroni, then rerun the playbook."
    )


class StandbyRoleChange:
    """A promotion or demotion. Its methods raise PatroniError and OperationError."""

    def __init__(self, module: AnsibleModule) -> None:
        self._module, self._params = module, module.params
        self._client, self._local = create_client(module.params), SqlClient(port=module.params["port"])
        self.changed = False

    def run(self) -> str:
        """Change the role if necessary, and return a message."""
        cluster, state = parse_cluster(self._client.get("/cluster")), self._params["state"]
        if cluster.leader is None:
            raise OperationError("Nothing was changed. The cluster has no leader", "Run status.yml for details.")
        if cluster.is_standby != (state == "standby"):
            return self._demote(cluster.leader.name) if state == "standby" else self._promote(cluster.leader.name)
        return f"{cluster.leader.name} is already the leader of a {state} cluster: nothing to do."

    def _build_upstream_client(self, upstream: Mapping[str, Any]) -> SqlClient:
        login = ("rewinder", self._params["rewind_password"], build_tls_parameters(self._params))
        return SqlClient(upstream["host"], upstream.get("port", 5432), *login)

    def _promote(self, leader: str) -> str:
        # An interrupted run may have removed the key already.
        upstream = self._client.get("/config").get("standby_cluster")
        other, warning = None, ""
        if upstream and not self._params["checkpoint"]:
            try:
                other = query_site_leader(self._build_upstream_client(upstream))
            except OperationError as error:
                warning = f" {error}. Unreplicated transactions are lost. Do not restart that site as a primary."
            standby_cluster.require_safe_promotion(upstream["host"], other, self._params["allow_two_primaries"])
        if self._params["checkpoint"]:
            # The LSN of a checkpoint is where its record starts.
            self._await_wal_replay(self._local, ">", self._params["checkpoint"])
        elif other:
            self._await_wal_replay(self._local, ">=", other.position)
        self._patch_standby_config(None, lambda: not self._local.fetch_value("SELECT pg_is_in_recovery()"))
        verb = "Would promote" if self._module.check_mode else "Promoted"
        return f"{verb} {leader}.{warning} Remove patroni_standby_cluster from the inventory, then run site.yml."

    def _demote(self, leader: str) -> str:
        upstream = self._params["upstream"]
        remote = self._build_upstream_client(upstream)
        own, other = query_site_leader(self._local), query_site_leader(remote)
        standby_cluster.require_safe_demotion(upstream["host"], other, own)
        if other.replica:
            self._await_wal_replay(remote, ">=", own.position)
        self._patch_standby_config(upstream, lambda: parse_cluster(self._client.get("/cluster")).is_standby)
        verb = "Would demote" if self._module.check_mode else "Demoted"
        hint = (
            " Neither site will accept writes until you run promote_cluster.yml at the other site."
            if other.replica
            else ""
        )
        return f"{verb} {leader} to replicate from {upstream['host']}.{hint}"

    def _await_wal_replay(self, server: SqlClient, operator: str, position: str) -> None:
        query = f"SELECT pg_last_wal_replay_lsn() {operator} {quote_literal(position)}"
        if not self._module.check_mode:
            problem = f"Nothing was changed. The standby has not yet replayed WAL up to {position}"
            poll_tolerating_restarts(lambda: server.fetch_value(query), self._params["wait"], problem)

    def _patch_standby_config(self, upstream: Mapping[str, Any] | None, is_done: Callable[[], object]) -> None:
        self.changed = True
        if not self._module.check_mode:
            self._client.patch("/config", {"standby_cluster": upstream})
            poll_tolerating_restarts(
                is_done, ROLE_CHANGE_SECONDS, f"The cluster did not transition to {self._params['state']}"
            )


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec=build_argument_spec(
            state={"type": "str", "choices": ["primary", "standby"], "required": True},
            upstream={"type": "dict"},
            rewind_password={"type": "str", "no_log": True},
            allow_two_primaries={"type": "bool", "default": False},
            checkpoint={"type": "str"},
            wait={"type": "float", "default": 60},
            port={"type": "int", "default": 5432},
        ),
        required_if=[("state", "standby", ["upstream"])],
        supports_check_mode=True,
    )
    change, state = None, module.params["state"]
    try:
        change = StandbyRoleChange(module)
        message = change.run()
    except (PatroniError, OperationError) as error:
        changed = bool(change and change.changed)
        if module.params["checkpoint"] and not changed:
            # Only this result makes it safe to restart the upstream server.
            module.exit_json(changed=False, problem=str(error))
        module.fail_json(msg=str(error), changed=changed)
    else:
        before = {"primary": "standby", "standby": "primary"}[state] if change.changed else state
        module.exit_json(changed=change.changed, msg=message, diff={"before": f"{before}\n", "after": f"{state}\n"})


if __name__ == "__main__":
    main()
