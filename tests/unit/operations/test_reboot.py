# SPDX-License-Identifier: Apache-2.0
"""Which hosts a rolling reboot selects, and in which order."""

from __future__ import annotations

from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.kernel.reboot import list_reboot_reasons
from hypothesis import given
from hypothesis import strategies as st
from jinja2 import StrictUndefined, Template
from support import ROOT
from support.operation_simulator import FAILURE, Fault
from support.simulations.reboot import Hosts

HOSTS = ["backup1", "cache1", "db1", "db2"]
MEMBER = st.sampled_from(["db1", "db2"])


@given(st.sets(st.sampled_from(HOSTS)), MEMBER, MEMBER, st.booleans())
def test_each_host_reboots_once_and_the_primary_last(needs: set[str], leader: str, holder: str, force: bool) -> None:
    hosts = Hosts()
    hosts.requested, hosts.leader, hosts.vip_holder = set(needs), leader, holder
    hosts.run(reboot_force=force)
    assert sorted(hosts.reboots) == (HOSTS if force else sorted(needs))
    assert leader not in hosts.reboots[:-1]
    assert holder not in [name for name in hosts.reboots if name != leader][:-1]


def test_single_host_has_nothing_to_move() -> None:
    hosts = Hosts()
    hosts.groups = dict.fromkeys(("all", "etcd", "postgresql", "balancer", "valkey"), ("db1",))
    hosts.may_reboot_primary = True
    hosts.run()
    assert hosts.reboots == ["db1"]
    assert not any(name.startswith(("Move", "Transfer")) for name, _hosts in hosts.list_steps())


def test_primary_with_only_reporting_replicas_reboots_without_a_switchover() -> None:
    hosts = Hosts()
    plan = hosts.load_plan("db1")
    hosts.load_plan = lambda _host: {**plan, "patroni": {**plan["patroni"], "candidates": ["db1"]}}
    hosts.requested, hosts.may_reboot_primary = {"db1"}, True
    hosts.run()
    assert (hosts.reboots, hosts.leader) == (["db1"], "db1")


def test_stopped_service_prevents_all_reboots() -> None:
    hosts = Hosts()
    hosts.stopped_host = "db2"
    with pytest.raises(
        OperationError, match=r"No hosts were rebooted because .* is not running on db2 \(state: inactive\)"
    ):
        hosts.run()


def test_host_that_was_promoted_is_not_rebooted() -> None:
    hosts = Hosts()
    hosts.valkey_failover = lambda _host, _arguments: setattr(hosts, "leader", "db2")
    with pytest.raises(OperationError, match="Stopped at db2 because it has become the primary"):
        hosts.run()


def test_failure_names_the_host_that_was_rebooting() -> None:
    complete = Hosts()
    complete.run()
    with pytest.raises(OperationError, match=r"Stopped at db1 because the step .* failed: injected"):
        Hosts().run(Fault(FAILURE, complete.position - 1))


@pytest.mark.parametrize("group", ["balancer", "backup"])
def test_reboot_script_drains_only_a_load_balancer(group: str) -> None:
    template = Template((ROOT / "playbooks/_reboot/templates/reboot.j2").read_text(), undefined=StrictUndefined)
    script = template.render(cluster_plan=Hosts().load_plan("db1"), group_names=[group])
    assert ("systemctl stop pgbouncer.service" in script) is (group == "balancer")


def test_new_kernel_requires_a_reboot_except_in_a_container(tmp_path: Path) -> None:
    (tmp_path / "boot").mkdir()
    (tmp_path / "boot/vmlinuz-6.12").touch()
    assert list_reboot_reasons(tmp_path) == ["vmlinuz-6.12 was installed after the last boot"]
    (tmp_path / "run/systemd").mkdir(parents=True)
    (tmp_path / "run/systemd/container").touch()
    assert list_reboot_reasons(tmp_path) == []
