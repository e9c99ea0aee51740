# SPDX-License-Identifier: Apache-2.0
"""A PostgreSQL member with outdated data, or none, does not replace the members that have the data."""

from __future__ import annotations

import pytest
from support.lab import Lab, eventually
from support.snapshots import POSTGRESQL

pytestmark = pytest.mark.snapshot(POSTGRESQL)
DATA = "/var/lib/postgresql/17/lab"
PATRONICTL = "patronictl -c /etc/patroni/config.yml"
SIGNAL = "systemctl kill --signal={} patroni"


def test_reverted_primary_waits_for_its_replicas(lab: Lab) -> None:
    lab.wait_for_replicas()
    primary = lab.hosts[lab.leader()]
    replicas = [host for host in lab.hosts.values() if host is not primary]
    lab.sql("CREATE TABLE marks AS SELECT 'before' AS name")
    primary.check_output("systemctl stop patroni-guard")
    primary.check_output(f"{SIGNAL.format('STOP')} && cp -a {DATA} {DATA}.snapshot && {SIGNAL.format('CONT')}")
    lab.sql("INSERT INTO marks VALUES ('after')")
    # Frozen replicas cannot take over while the primary stops.
    for host in replicas:
        host.check_output("systemctl stop patroni-guard && systemctl kill --kill-whom=main --signal=STOP patroni")
    primary.check_output(f"systemctl stop patroni && rm -r {DATA} && mv {DATA}.snapshot {DATA}")
    primary.check_output("systemctl start --no-block patroni patroni-guard")
    journal = eventually(lambda: primary.check_output("journalctl --unit=patroni"), lambda text: "may lack" in text, 20)
    assert "may lack data" in journal
    for host in replicas:
        host.check_output(SIGNAL.format("CONT"))
    lab.wait_for_replicas()
    for name in lab.hosts:
        assert lab.sql("SELECT count(*) FROM marks", host=name) == "2"


def test_initdb_is_allowed_only_while_no_member_has_data(lab: Lab) -> None:
    def count_protected_members() -> int:
        return sum(host.file("/etc/patroni/config.yml").contains("existing_cluster") for host in lab.hosts.values())

    assert count_protected_members() == len(lab.hosts)
    leader = lab.leader()
    for name in sorted(lab.hosts, key=leader.__eq__):
        lab.hosts[name].check_output(f"systemctl stop patroni && rm -r {DATA}")
    lab.hosts[leader].check_output(f"printf 'lab\\nYes I am aware\\n' | {PATRONICTL} remove lab")
    lab.play("site", "--tags", "patroni", confirm_new_cluster=lab.cluster)
    lab.wait_for_replicas()
    assert count_protected_members() == len(lab.hosts)
    assert all(host.service("patroni").is_enabled for host in lab.hosts.values())
    assert not lab.play("site", "--tags", "patroni").changes
