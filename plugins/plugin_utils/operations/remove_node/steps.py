# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a host's removal. `target` is the host that is removed or replaced. No I/O."""

from __future__ import annotations

import re
from collections.abc import Sequence

from ...urls import format_url
from ..framework import Step, StepHost, Task, Tasks, Values, step
from ..rolling_steps import build_valkey_switchover_task, build_valkey_wait_task


def is_member_listed(cluster: Values, name: str) -> bool:
    """Return whether a result of patroni_cluster_info contains the member."""
    return any(member["name"] == name for member in cluster.get("members", ()))


def _build_etcd_removal_task(host: StepHost, target: str, is_dry_run: bool) -> Task:
    arguments = {
        "name": target,
        "peer_url": format_url(host.plan["addresses"][target], host.plan["ports"]["etcd_peer"]),
        "state": "absent",
        # Another member may be restarting because of update.yml or a reboot.
        "wait_timeout": host.plan["etcd"]["restart_timeout"],
    }
    return Task("etcd_member", {**host.plan["etcd"]["connection"], **arguments}, is_dry_run=is_dry_run)


@step("Check that etcd would retain quorum")
def check_etcd_removal(host: StepHost, target: str) -> Tasks:
    """The module performs the same safety checks in check mode."""
    yield _build_etcd_removal_task(host, target, is_dry_run=True)


@step("Remove the member from the etcd cluster")
def remove_etcd_member(host: StepHost, target: str) -> Tasks:
    """The module fails if the other members would have no quorum."""
    yield _build_etcd_removal_task(host, target, is_dry_run=False)


@step("Wait until the remaining members are healthy")
def wait_for_other_members(host: StepHost, target: str) -> Tasks:
    """Return the `leader` and the `members`. If the primary has failed, a replica is promoted after the leader lock expires."""
    others = [name for name in host.plan["groups"]["postgresql"] if name != target]
    arguments = {"wait": host.plan["timing"]["patroni"]["ttl"] * 2, "expect": {"members": others}}
    yield Task("patroni_cluster_info", {**host.plan["patroni"]["connection"], **arguments})


@step("Check whether Patroni responds on the host")
def probe_patroni(host: StepHost, target: str) -> Tasks:
    """Return the `result`, which is empty if Patroni has not responded, and the `errors`."""
    url = format_url(host.plan["addresses"][target], host.plan["ports"]["patroni"])
    query = {"module": "holdfast.persistence.patroni_cluster_info", "options": host.plan["patroni"]["connection"]}
    yield Task("_query_members", {**query, "candidates": {"url": [url]}})


@step("Suppress the alerts for the removed services")
def suppress_alerts(_host: StepHost, *services: str) -> Tasks:
    """The suppression ends with the run."""
    yield Task("_suppress_alerts", {"services": services})


@step("Remove the failed Valkey nodes from the cluster")
def forget_failed_valkey_nodes(host: StepHost) -> Tasks:
    """The module fails if one of the nodes is still running, or still owns slots."""
    valkey = host.plan["valkey"]
    nodes = {"nodes": valkey["surviving_nodes"], "failed_nodes": valkey["lost_nodes"]}
    yield Task("valkey_forget", {**valkey["connection"], **nodes})


@step("Switch Valkey over to another host")
def move_valkey_primary(host: StepHost) -> Tasks:
    """Move the primary of replication mode, then check the remaining servers."""
    yield build_valkey_switchover_task(host)
    yield build_valkey_wait_task(host, 60)


def remove_roles(hosts: Sequence[str], *roles: str) -> Step:
    """Return the step that stops the services of the roles, in order, and deletes their configuration and data."""
    name = f"Remove {' and '.join(roles)} from the host"
    return Step(name, hosts, task_file="_remove_node/tasks/remove_roles.yml", variables={"roles": roles})


@step("Deregister the Patroni member")
def deregister_patroni_member(host: StepHost, target: str) -> Tasks:
    """Wait until the member's etcd key has expired, and stop retaining WAL for it."""
    connection, retries = host.plan["patroni"]["connection"], host.plan["timing"]["patroni"]["ttl"] * 3
    yield Task("patroni_cluster_info", connection, lambda cluster: not is_member_listed(cluster, target), retries)
    if host.plan["platform"]["patroni"]["quorum"]:
        # Patroni 4 keeps an absent member's slot for member_slots_ttl. The patroni role restores the setting later.
        yield Task("patroni_config", {**connection, "config": {"member_slots_ttl": 0}})


@step("Wait until the member's replication slot is dropped")
def wait_for_slot_removal(host: StepHost, target: str) -> Tasks:
    """Patroni derives the slot's name from the member's."""
    arguments = {
        "login_port": host.plan["ports"]["postgresql"],
        "query": "SELECT count(*) FROM pg_replication_slots WHERE slot_name = %s",
        "parameters": [re.sub("[^a-z0-9_]", "_", target.lower())],
    }
    yield Task("_postgresql_query", arguments, until=lambda result: not result.get("value"), retries=60)
