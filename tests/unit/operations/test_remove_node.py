# SPDX-License-Identifier: Apache-2.0
"""The decisions of remove_node.yml and replace_node.yml."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support.simulations import remove_node, replace_node
from support.simulations.remove_node import ROLES, TARGET


@pytest.fixture
def hosts() -> remove_node.Hosts:
    return remove_node.Hosts()


def assert_rejected(hosts: remove_node.Hosts, message: str, **options: object) -> None:
    before = set(hosts.installed), hosts.leader, hosts.has_valkey_primary
    with pytest.raises(OperationError, match=message):
        hosts.run(**options)
    assert (hosts.installed, hosts.leader, hosts.has_valkey_primary) == before
    assert {"etcd", "valkey"} <= hosts.memberships


@pytest.mark.parametrize("group", ["etcd", "postgresql", "balancer", "backup"])
def test_last_host_of_a_group_is_rejected_before_any_step(hosts: remove_node.Hosts, group: str) -> None:
    hosts.groups = {**hosts.groups, group: [TARGET]}
    assert_rejected(hosts, f"{TARGET} is the last host in the {group} group")
    assert hosts.calls == []


def test_limit_that_excludes_all_other_members_is_rejected(hosts: remove_node.Hosts) -> None:
    # The plays omit these hosts, as they do with --limit.
    hosts.groups = {**hosts.groups, "__left_out": ["db2", "cache1"]}
    assert_rejected(hosts, "requires one of db2, cache1. Run the playbook without --limit")


def test_removal_of_a_required_synchronous_replica_is_rejected(hosts: remove_node.Hosts) -> None:
    hosts.inventory = {**hosts.inventory, "patroni_synchronous_node_count": 2}
    assert_rejected(hosts, "only db2, cache1 would remain.*lower patroni_synchronous_node_count")


def test_etcd_quorum_is_checked_before_any_change(hosts: remove_node.Hosts) -> None:
    hosts.has_spare_etcd_member = False
    assert_rejected(hosts, "Check that etcd would retain quorum")


def test_running_host_that_is_declared_dead_is_rejected(hosts: remove_node.Hosts) -> None:
    assert_rejected(hosts, "Patroni on db1 is still responding", remove_node_dead=True)


def test_failed_host_that_is_not_declared_dead_is_rejected(hosts: remove_node.Hosts) -> None:
    hosts.destroy_target()
    assert_rejected(hosts, r"is not responding \(connection refused\)")


def test_nothing_runs_on_a_dead_host(hosts: remove_node.Hosts) -> None:
    hosts.destroy_target()
    hosts.groups = {**hosts.groups, "__left_out": [TARGET]}
    hosts.inventory = {**hosts.inventory, "__options": {"remove_node_host": TARGET, "remove_node_dead": True}}
    hosts.run(remove_node_dead=True)
    hosts.assert_complete()


def test_valkey_primary_is_moved_in_replication_mode(hosts: remove_node.Hosts) -> None:
    hosts.inventory = {**hosts.inventory, "valkey_mode": "replication"}
    hosts.run()
    assert (hosts.installed, hosts.stage_variables["moves_slots"]) == (set(), False)


@pytest.mark.parametrize(
    ("tags", "removed"),
    [
        ({"ansible_run_tags": ["etcd"]}, {"etcd"}),
        ({"ansible_run_tags": ["patroni", "balancer"]}, {"patroni", "haproxy", "pgbouncer"}),
        ({"ansible_run_tags": ["host"]}, set()),
        ({"ansible_skip_tags": ["valkey"]}, ROLES - {"valkey"}),
    ],
)
def test_tags_select_the_components(hosts: remove_node.Hosts, tags: dict[str, list[str]], removed: set[str]) -> None:
    hosts.tags |= tags
    hosts.run()
    assert ROLES - hosts.installed == removed
    assert hosts.memberships == {"etcd", "patroni", "valkey"} - removed
    assert (hosts.leader == TARGET) == ("patroni" not in removed)


@pytest.mark.parametrize(
    ("role", "message"),
    [("etcd", "etcd is still responding"), ("patroni", "Patroni is still responding"), ("valkey", "failed Valkey")],
)
def test_replacement_of_a_host_with_a_running_service_is_rejected(role: str, message: str) -> None:
    hosts = replace_node.Hosts()
    hosts.is_running, hosts.installed = True, {role}
    assert_rejected(hosts, message)
