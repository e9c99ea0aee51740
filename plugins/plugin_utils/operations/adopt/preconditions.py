# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The conditions for an adoption, in addition to those of _common/preconditions.yml. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, Values


def require_valid_request(context: Context) -> None:
    """Raise OperationError unless the operator has confirmed, and the inventory has one server and a primary cluster."""
    name, confirmation = context.plan["name"], context.options["confirm_adopt"]
    servers, members = context.groups.get("standalone", ()), context.groups.get("postgresql", ())
    has_valid_groups = len(servers) == 1 and members and servers[0] not in members
    is_confirmed = confirmation == name or context.check_mode
    if not has_valid_groups or not is_confirmed or context.plan["patroni"]["standby_cluster"]:
        raise OperationError(
            f"Nothing was changed. This playbook stops PostgreSQL on {', '.join(servers) or 'the standalone host'}"
            f" and promotes the cluster '{name}' in its place",
            "Make sure that the standalone group contains a single host, that this host is in no other group, and that"
            f" patroni_standby_cluster is not set. Then rerun the playbook with -e confirm_adopt={name}"
            f" (confirm_adopt is '{confirmation}')",
        )


def require_completed_cutover(cluster: str, server: str, state: Values) -> None:
    """Raise OperationError unless an earlier run has stopped the server.

    A cluster that site.yml created also has a primary, but none of the server's data.
    """
    if not state["adopted"] or state["status"] == "online":
        raise OperationError(
            f"Nothing was changed. The cluster '{cluster}' already has a primary, but it has not taken over from {server},"
            f" where PostgreSQL is {state['status']} instead of stopped and disabled by this playbook",
            "Adopt the server into new hosts, or run destroy.yml first if you do not need the cluster's data",
        )
