# SPDX-License-Identifier: Apache-2.0
"""Only a new cluster closes its internal ports by default, because an existing one may have unknown clients."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

import pytest
from ansible_collections.holdfast.persistence.plugins.modules import _host_probe
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.facts import HostFacts
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.operating_system import MARKERS
from support.plans import plan, render

HOSTS = ["db1", "db2", "cache1", "backup1"]
BARE = HostFacts("trixie")
CLOSED = HostFacts("trixie", files=MARKERS, closed_ports=True)
OPEN = HostFacts("trixie", files=MARKERS[1:])


@pytest.mark.parametrize(
    ("facts", "closed"),
    [
        pytest.param([BARE] * 4, True, id="bare hosts"),
        pytest.param([CLOSED, BARE, BARE, BARE], True, id="an interrupted first run"),
        pytest.param([CLOSED] * 4, True, id="a later run"),
        pytest.param([OPEN] * 4, False, id="an upgrade"),
        pytest.param([HostFacts("trixie", files=MARKERS)] * 4, False, id="host_firewall was true"),
        pytest.param([BARE, OPEN, OPEN, OPEN], False, id="an upgraded cluster that grows"),
        pytest.param([BARE], False, id="an upgraded cluster that grows, with --limit"),
    ],
)
def test_only_a_new_cluster_closes_its_internal_ports(facts: list[HostFacts], closed: bool) -> None:
    assert plan(facts=dict(zip(HOSTS, facts, strict=False)))["host"]["has_rules"] is closed


@pytest.mark.parametrize("facts", [BARE, OPEN])
@pytest.mark.parametrize(("setting", "closed"), [("closed", True), ("open", False)])
def test_explicit_setting_takes_precedence(facts: HostFacts, setting: str, closed: bool) -> None:
    assert plan(facts=dict.fromkeys(HOSTS, facts), host_internal_ports=setting)["host"]["has_rules"] is closed


@pytest.mark.parametrize(("firewall", "setting"), [(False, "closed"), (True, "closed"), (True, "open")])
def test_next_run_detects_the_setting_from_the_rules(tmp_path: Path, firewall: bool, setting: str) -> None:
    (tmp_path / "holdfast").mkdir()
    rules = render("host/firewall.nft", host_firewall=firewall, host_internal_ports=setting)
    (tmp_path / "holdfast/firewall.nft").write_text(rules)
    with mock.patch.object(_host_probe, "ETC", str(tmp_path)):
        assert _host_probe.inspect_managed_resources(str(tmp_path), "/none")["closed_ports"] is (setting == "closed")


def test_host_records_an_open_port_of_every_other_host() -> None:
    found = plan()
    peers = dict(line.split() for line in found["host"]["peers"])
    assert len(peers) == len(HOSTS) - 1
    assert found["address"] not in peers
    assert set(peers.values()) == {str(found["ports"]["postgresql"]), "7001", str(found["ports"]["pgbackrest"])}
