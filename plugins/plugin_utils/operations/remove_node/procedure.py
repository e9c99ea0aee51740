# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of remove_node.yml that precede the reconfiguration of the remaining hosts. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from ..framework import Context, Procedure, Stage, Values, VariableQuery
from . import preconditions, steps

# The tag that selects the component of each inventory group.
GROUP_TAGS = {"etcd": "etcd", "postgresql": "patroni", "balancer": "balancer", "valkey": "valkey", "backup": "host"}


def run(context: Context) -> Procedure:
    """Check all components, then move the host's work elsewhere, and only then delete anything. Every step is idempotent."""
    target, is_dead = context.options["remove_node_host"], context.options["remove_node_dead"]
    groups = yield from query_selected_groups(context, target)
    preconditions.require_other_hosts(context, target, groups)

    context = yield Stage("check")
    preconditions.require_peers_in_play(context, target, groups)
    plans = yield VariableQuery("cluster_plan")
    etcd, members, valkey = list_peers(context, target, groups)
    yield steps.check_etcd_removal(etcd[:1], target)
    is_primary = bool(members) and (yield from _check_member(members[0], plans[members[0]], target, is_dead))
    valkey_mode = plans[valkey[0]]["valkey"]["mode"] if valkey else ""
    # Steps without hosts are skipped, so nothing runs on a dead host.
    leaving = {group: [target] if group in groups and not is_dead else [] for group in GROUP_TAGS}
    yield steps.suppress_alerts(leaving["valkey"], "valkey-*")
    if is_dead and valkey_mode == "cluster":
        yield steps.forget_failed_valkey_nodes(valkey[:1])

    yield Stage("remove", {"moves_slots": valkey_mode == "cluster", "needs_switchover": is_primary})
    if valkey_mode == "replication" and not context.check_mode:
        yield steps.move_valkey_primary(leaving["valkey"])
    yield steps.remove_roles(leaving["valkey"], "valkey")

    yield steps.suppress_alerts(leaving["postgresql"], "patroni*", "etcd-leader-away.path")
    yield steps.remove_roles(leaving["postgresql"], "patroni")
    # This must follow the shutdown, because a running member would register itself again.
    if not context.check_mode:
        yield steps.deregister_patroni_member(members[:1], target)
        yield steps.wait_for_slot_removal(members, target)

    yield steps.suppress_alerts(leaving["etcd"], "etcd.service")
    yield steps.remove_etcd_member(etcd[:1], target)
    yield steps.remove_roles(leaving["etcd"], "etcd")

    yield steps.suppress_alerts(leaving["balancer"], "haproxy.service", "keepalived.service", "pgbouncer*")
    # The virtual IP moves first, while PgBouncer still accepts connections.
    yield steps.remove_roles(leaving["balancer"], "haproxy", "pgbouncer")


def query_selected_groups(context: Context, target: str) -> Procedure:
    """Return the groups of the target host that --tags and --skip-tags select."""
    included, skipped = (yield VariableQuery("ansible_run_tags")), (yield VariableQuery("ansible_skip_tags"))
    return [
        group
        for group, tag in GROUP_TAGS.items()
        if target in context.groups.get(group, ())
        and {tag, "all", "tagged"} & {*included[target]}
        and not {tag, "all", "tagged"} & {*skipped[target]}
    ]


def list_peers(context: Context, target: str, groups: Sequence[str]) -> list[list[str]]:
    """Return the play's other etcd, PostgreSQL and Valkey hosts. The list of a group that is not selected is empty."""
    return [
        [name for name in context.list_play_hosts(group) if name != target and group in groups]
        for group in ("etcd", "postgresql", "valkey")
    ]


def _check_member(peer: str, plan: Values, target: str, is_dead: bool) -> Procedure:
    """Check that the PostgreSQL member can be removed, and return whether it is the running primary."""
    preconditions.require_synchronous_replicas(target, plan["patroni"])
    cluster = (yield steps.wait_for_other_members([peer], target))[peer]
    # An interrupted run may have removed the member already.
    if steps.is_member_listed(cluster, target):
        preconditions.require_declared_state(target, (yield steps.probe_patroni([peer], target))[peer], is_dead)
    return not is_dead and cluster["leader"] == target
