# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of replace_node.yml that precede site.yml. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, Procedure, Stage, VariableQuery
from ..remove_node.procedure import list_peers, query_selected_groups
from ..remove_node.steps import forget_failed_valkey_nodes, probe_patroni, wait_for_other_members
from . import steps


def run(context: Context) -> Procedure:
    """Check that the host's members are down and the others healthy. Only Valkey must then be told that its nodes are lost."""
    target = context.options["replace_node_host"]
    groups = yield from query_selected_groups(context, target)
    etcd, members, valkey = list_peers(context, target, groups)
    if etcd:
        cluster = (yield steps.query_etcd_members(etcd[:1]))[etcd[0]]["cluster"]
        if any(member["name"] == target and member["status"] is not None for member in cluster["members"]):
            raise _build_running_service_error(target, "etcd")
    if members:
        yield wait_for_other_members(members[:1], target)
        if (yield probe_patroni(members[:1], target))[members[0]]["result"]:
            raise _build_running_service_error(target, "Patroni")

    yield Stage("forget")
    if valkey and (yield VariableQuery("cluster_plan"))[valkey[0]]["valkey"]["mode"] == "cluster":
        yield forget_failed_valkey_nodes(valkey[:1])


def _build_running_service_error(target: str, service: str) -> OperationError:
    return OperationError(
        f"Nothing was changed. Cannot replace {target}: {service} is still responding on that host",
        "To resume an interrupted replacement, run site.yml. To rebuild the host from scratch, stop its services first",
    )
