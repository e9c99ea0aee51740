# SPDX-License-Identifier: Apache-2.0
"""The decisions of renumber.yml, update.yml and upgrade_release.yml."""

from __future__ import annotations

from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support.simulations import (
    renumber,
    restart_valkey,
    update_balancers,
    update_etcd,
    update_postgresql,
    upgrade_release,
)


def test_primary_is_not_restarted_unless_all_pools_are_paused() -> None:
    def fail_on_db2(host: str, arguments: Any) -> None:
        if host == "db2":
            raise OperationError("no response")
        change_pools(host, arguments)

    hosts = update_postgresql.Hosts()
    change_pools, hosts.pgbouncer_pool = hosts.pgbouncer_pool, fail_on_db2
    with pytest.raises(OperationError, match=r"db2 was not restarted\. PgBouncer was paused on 1 of 2 load balancers"):
        hosts.run()
    assert (hosts.leader in hosts.pending, hosts.paused) == (True, set())


def test_primary_without_a_pending_restart_is_not_paused() -> None:
    hosts = update_postgresql.Hosts()
    hosts.newer, hosts.pending = set(), {"db2"}
    hosts.run()
    assert "Pause the pools" not in dict(hosts.list_steps())


def test_update_plan_announces_the_switchover() -> None:
    hosts = update_postgresql.Hosts()
    hosts.run(check_mode=True)
    assert hosts.messages[0].endswith("(restarts Patroni and PostgreSQL, after a switchover with the pools paused)")


def test_member_that_is_still_the_primary_is_not_restarted() -> None:
    hosts = update_postgresql.Hosts()
    hosts.run_plays_before = lambda _stage: None
    with pytest.raises(OperationError, match="db1 was not restarted because it became the primary"):
        hosts.run()


def test_failed_restart_reports_the_cause() -> None:
    def fail(_host: str, _arguments: Any) -> None:
        raise OperationError("restart failed.")

    hosts = update_postgresql.Hosts()
    hosts.newer, hosts.patroni_member = set(), fail
    with pytest.raises(
        OperationError, match=r"The update failed on db2 .*restart failed\. invalid value for max_connections"
    ):
        hosts.run()


@pytest.mark.parametrize(("holder", "order"), [("db1", ["db2", "db1"]), ("db2", ["db1", "db2"])])
def test_host_with_the_virtual_ip_is_updated_last(holder: str, order: list[str]) -> None:
    hosts = update_balancers.Hosts()
    hosts.holder = holder
    hosts.run()
    assert [names[0] for step, names in hosts.list_steps() if step == "Restart keepalived"] == order


def test_etcd_leader_is_updated_last() -> None:
    hosts = update_etcd.Hosts()
    hosts.run()
    assert hosts.restarts == ["db2", "cache1", "db1"]


def test_unhealthy_etcd_member_stops_the_update_and_is_named() -> None:
    hosts = update_etcd.Hosts()
    hosts.unhealthy = {"cache1": 1000}
    with pytest.raises(OperationError, match=r"The update failed on etcd member db2 .*: cache1 is down"):
        hosts.run()
    assert not hosts.outdated and not hosts.restarts


def test_valkey_restart_keeps_the_primaries_in_place() -> None:
    hosts = restart_valkey.Hosts()
    hosts.pending = {name: ["tcp-backlog"] for name in hosts.pending}
    hosts.run()
    assert hosts.primaries == restart_valkey.PLACEMENT
    assert hosts.messages[0].endswith("db1:7001: tcp-backlog (fails over to a replica during the restart)")
    assert not any("timer" in name for name, _hosts in hosts.list_steps())


def test_valkey_restart_in_replication_mode_switches_over_once() -> None:
    hosts = restart_valkey.Hosts()
    hosts.inventory = {"valkey_mode": "replication", "valkey_instances": [{"port": 7001}]}
    hosts.primaries, hosts.pending = {"cache1:7001": "db1:7001"}, {"db1:7001": ["program"], "cache1:7001": ["program"]}
    hosts.run()
    hosts.assert_complete()
    assert hosts.primaries == {"db1:7001": "cache1:7001"}


def test_failed_download_reverts_the_package_sources() -> None:
    def fail(_host: str, _arguments: Any) -> None:
        raise OperationError("no mirror")

    hosts = upgrade_release.Hosts()
    hosts.apt = fail
    with pytest.raises(OperationError, match=r"Stopped at backup1 because .*no mirror"):
        hosts.run()
    assert hosts.hosts["backup1"] == upgrade_release.Host(holds_pgbackrest=True)


def test_blocked_release_upgrade_changes_nothing() -> None:
    hosts = upgrade_release.Hosts()
    with pytest.raises(OperationError, match=r"Nothing was changed\. upgrade_to is 'sid'"):
        hosts.run(upgrade_to="sid")
    assert hosts.hosts == upgrade_release.Hosts().hosts


@pytest.mark.parametrize(("moved", "is_redirected"), [([], False), (["db1"], False), (["db1", "db2"], True)])
def test_peers_are_redirected_only_while_etcd_has_no_quorum(moved: list[str], is_redirected: bool) -> None:
    """An existing quorum would be lost if all members restarted at once."""
    hosts = renumber.Hosts()
    hosts.former = {name: hosts.former[name] for name in moved}
    hosts.run()
    hosts.assert_complete()
    assert ("Redirect peer traffic to the new addresses" in dict(hosts.list_steps())) == is_redirected
    assert hosts.updated == set(renumber.ETCD)


def test_renumbering_shows_only_the_hosts_that_move() -> None:
    hosts = renumber.Hosts()
    hosts.run()
    assert hosts.messages == ["db1: 198.51.100.1 -> 192.0.2.1\ndb2: 198.51.100.2 -> 192.0.2.2"]


@pytest.mark.parametrize(
    ("attribute", "value", "message"),
    [
        (
            "former",
            {"db1": "192.0.2.2", "db2": "192.0.2.1"},
            "192.0.2.1, 192.0.2.2 previously belonged to another host",
        ),
        ("selected", ["db1"], "without --limit"),
        ("inventory", {"valkey_mode": "replication"}, "does not support valkey_mode=replication"),
    ],
)
def test_unsafe_renumbering_is_rejected(attribute: str, value: Any, message: str) -> None:
    hosts = renumber.Hosts()
    setattr(hosts, attribute, value)
    with pytest.raises(OperationError, match=message):
        hosts.run()
