# SPDX-License-Identifier: Apache-2.0
"""adopt.yml migrates a standalone PostgreSQL server into a new cluster."""

from __future__ import annotations

import time

import pytest
from support import sites
from support.lab import Lab
from support.readiness import wait_for_result
from support.snapshots import Snapshot, create_hosts, wait_until_booted

OLD = "old1"
# The identity map gives root the superuser access that it has on the cluster's hosts, which lab.sql relies on.
INSTALL = """
export DEBIAN_FRONTEND=noninteractive
rm -f /etc/postgresql-common/createcluster.d/*.conf
apt-get update -qq
apt-get install -qy --no-install-recommends postgresql-17 ssl-cert
pg_lsclusters --no-header | grep -q main || pg_createcluster 17 main
cd /etc/postgresql/17/main
printf 'admin root postgres\\nadmin postgres postgres\\n' >> pg_ident.conf
sed -i '1i local all postgres peer map=admin' pg_hba.conf
systemctl restart postgresql@17-main
"""


def install_standalone(lab: Lab) -> None:
    create_hosts(lab)
    lab.hosts[OLD].check_output("bash -ec %s", INSTALL)
    lab.sql("CREATE ROLE shop LOGIN PASSWORD 'shop'", host=OLD)


def wait_for_standalone(lab: Lab) -> None:
    wait_until_booted(lab)
    lab.hosts[OLD].check_output("systemctl start postgresql@17-main")
    wait_for_result(lab, OLD, "SELECT 1", "1")


STANDALONE = Snapshot(
    "standalone", prepare=install_standalone, ready=wait_for_standalone, inventories=(sites.EAST, sites.STANDALONE)
)
pytestmark = pytest.mark.snapshot(STANDALONE)


def listen_on_network(lab: Lab) -> None:
    lab.hosts[OLD].check_output(
        "echo %s > /etc/postgresql/17/main/conf.d/shop.conf && systemctl restart postgresql@17-main",
        "listen_addresses = '*'",
    )


def test_unsuitable_server_is_rejected_without_changes(lab: Lab) -> None:
    assert "confirm_adopt is ''" in sites.run_expecting_rejection(lab, "adopt")
    done = lab.play("adopt", expect="failure", confirm_adopt="east")
    assert "listen_addresses is 'localhost'" in done.stdout
    # The first confirmed run creates the new cluster's secret store on the controller.
    assert [task for _host, task, result in done.results if result.get("changed")] == ["Save new and imported secrets"]
    listen_on_network(lab)
    output = sites.run_expecting_rejection(lab, "adopt", confirm_adopt="east", adopt_name="other")
    assert "/etc/postgresql/17/other does not exist (found: 17/main)" in output
    lab.sql("CREATE UNLOGGED TABLE cache (i int)", host=OLD)
    output = sites.run_expecting_rejection(lab, "adopt", confirm_adopt="east")
    assert "Unlogged tables will be empty after adoption: 1 in postgres" in output


def test_adoption_loses_no_write_and_is_idempotent(lab: Lab) -> None:
    listen_on_network(lab)
    identifier = "SELECT system_identifier FROM pg_control_system()"
    system = lab.sql(identifier, host=OLD)
    with sites.create_ledger(lab, OLD, "node1") as ledger:
        time.sleep(2)
        started = time.time()
        lab.play("adopt", confirm_adopt="east")
        ended = time.time()
        time.sleep(3)
    print(f"adopted in {ended - started:.0f} s; downtime {ledger.downtime():.1f} s, {len(ledger.acknowledged)} writes")
    assert lab.sql(identifier, host="node1") == system
    assert lab.sql("SELECT pg_is_in_recovery()", host="node1") == "f"
    assert ledger.acknowledged[0].ended < started < ended < ledger.acknowledged[-1].ended
    assert sites.find_lost_writes(lab, ledger, "node1") == set()
    old = lab.hosts[OLD]
    assert old.check_output("tail -1 /etc/postgresql/17/main/start.conf") == "disabled"
    assert "down" in old.check_output("pg_lsclusters --no-header")
    assert old.check_output("cat /var/lib/postgresql/17/main/PG_VERSION") == "17"

    assert lab.play("adopt", confirm_adopt="east").changes == {}
    assert Lab.load((sites.EAST,)).play("site").changes == {}
