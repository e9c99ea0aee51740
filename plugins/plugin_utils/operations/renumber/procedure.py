# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of renumber.yml, up to the etcd membership. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from ..framework import Context, OperatorMessage, Procedure, Stage, VariableQuery
from ..shared_steps import apply_roles
from . import preconditions, steps


def run(context: Context) -> Procedure:
    """Compare the recorded addresses with the inventory. site.yml records the new ones last, so a rerun finds the same moves."""
    plans, probes = (yield VariableQuery("cluster_plan")), (yield VariableQuery("cluster_probe"))
    new = {name: plans[name]["address"] for name in context.managed_hosts if name in plans}
    former = {name: probes.get(name, {}).get("address") or address for name, address in new.items()}
    preconditions.require_safe_address_changes(context, former, new)
    moving = [name for name in new if new[name] != former[name]]
    moves = "\n".join(f"{name}: {former[name]} -> {new[name]}" for name in moving)
    yield OperatorMessage(moves or "No address has changed. The playbook still runs site.yml.")
    yield Stage("record", {"former": former})
    yield steps.record_host_address(moving, former)
    context = yield Stage("etcd")
    members = context.list_play_hosts("etcd")
    yield apply_roles("Write the etcd configuration", members, "etcd/configure")
    if not context.check_mode:
        if any(name in moving for name in members):
            yield from _restore_etcd_quorum(members)
        # Include members that did not move. If addresses were reverted after an interrupted run, etcd may still have the abandoned ones.
        for name in members:
            if probes[name]["address"]:
                yield steps.move_etcd_member([name])
    yield apply_roles("Stop redirecting peer traffic", members, "etcd/remove_redirect")


def _restore_etcd_quorum(members: Sequence[str]) -> Procedure:
    """Peer addresses are stored in etcd's data, and changing them requires quorum.

    If too many members have moved, traffic is redirected from the old addresses to the new ones until the membership is updated.
    This preserves both the data and the membership.
    """
    (answer,) = (yield steps.query_etcd_quorum(members[:1])).values()
    if answer["result"].get("cluster", {}).get("margin", -1) < 0:
        yield apply_roles("Redirect peer traffic to the new addresses", members, "etcd/redirect_peers")
