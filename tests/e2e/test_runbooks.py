# SPDX-License-Identifier: Apache-2.0
"""The runbook procedures for lost etcd data, a lost synchronous quorum, a corrupt Valkey replica and expired certificates."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
from support import expired_certificates
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.readiness import retry
from support.snapshots import wait_until_healthy
from support.workload import assert_check_passes, assert_unchanged

PATRONICTL = "patronictl -c /etc/patroni/config.yml"
# Restarts Patroni and leaves PostgreSQL running.
RESTART_PATRONI = "systemctl kill --kill-whom=main --signal=KILL patroni.service"


def write_error(lab: Lab) -> str:
    """Write through the virtual IP and return the error, or an empty string on success."""
    try:
        with lab.connect(connect_timeout=5) as connection:
            connection.execute("CREATE TABLE IF NOT EXISTS probe (moment timestamptz)")
            connection.execute("INSERT INTO probe VALUES (now())")
    except psycopg.Error as error:
        return " ".join(str(error).split())
    return ""


def roles(lab: Lab) -> dict[str, str]:
    """Return the role of each running member."""
    return {item["Member"]: item["Role"] for item in lab.members() if item["State"] in ("running", "streaming")}


def primary(lab: Lab) -> str:
    """Return the hosts whose server accepts writes, without relying on Patroni. Servers may be down."""
    query = "runuser -u postgres -- psql -XAtc 'SELECT pg_is_in_recovery()'"
    return " ".join(name for name, host in lab.hosts.items() if host.run(query).stdout.strip() == "f")


def test_etcd_is_rebuilt_under_load(lab: Lab) -> None:
    # A promoted server retains recovery settings, which a restarted Patroni detects as changed.
    lab.play("switchover")
    before = primary(lab)
    with Ledger.pooled(lab, prepared=True) as ledger:
        for command in (
            "systemctl stop etcd",
            f"mv /var/lib/etcd/{lab.cluster} /var/lib/etcd-before && rm -f /var/lib/holdfast/etcd-member",
        ):
            for host in lab.hosts.values():
                host.check_output(command)
        started = time.time()
        lab.play("site", "--tags", "etcd")
        # Patroni still has a token from the old etcd cluster, and requests with that token hang.
        lab.hosts[before].check_output(RESTART_PATRONI)
        assert eventually(lambda: roles(lab).get(before), lambda role: role == "Leader") == "Leader"
        for name in set(lab.hosts) - {before}:
            lab.hosts[name].check_output(RESTART_PATRONI)
        seconds = time.time() - started
        assert eventually(lambda: len(roles(lab)), lambda number: number == len(lab.hosts)) == len(lab.hosts)
    print(
        f"rebuilt in {seconds:.0f} s; {len(ledger.acknowledged)} transactions, {len(ledger.errors)} errors,"
        f" longest {ledger.longest_wait():.1f} s"
    )
    assert ledger.lost() == []
    assert primary(lab) == before
    # This includes the primary lease, for which the agents must have logged in to the new etcd cluster.
    lab.fault_targets().await_health(60, spread=False)
    assert_unchanged(lab)
    assert_check_passes(lab)


def test_manual_failover_after_the_synchronous_quorum_is_lost(lab: Lab) -> None:
    """If the primary and one of two replicas fail together, the remaining replica may lack commits and is not promoted."""
    survivor = min(set(lab.hosts) - {primary(lab)})
    failed = [host for name, host in lab.hosts.items() if name != survivor]
    kill = "systemctl kill --signal=KILL patroni; systemctl stop patroni patroni-guard"
    with ThreadPoolExecutor(len(failed)) as pool:
        list(pool.map(lambda host: host.run(kill), failed))
    assert eventually(lambda: primary(lab), bool, 45) == "", "a replica was promoted without a quorum"
    print(lab.hosts[survivor].check_output(f"{PATRONICTL} list"))
    print(lab.hosts[survivor].run(f"{PATRONICTL} failover {lab.cluster} --candidate {survivor} --force").stdout)
    assert eventually(lambda: primary(lab), lambda name: name == survivor) == survivor
    assert eventually(lambda: write_error(lab), lambda error: not error) == ""

    for host in failed:
        host.run("systemctl start patroni patroni-guard")
    lab.wait_for_replicas()
    streaming = lab.sql("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", host=survivor)
    assert streaming == str(len(failed))
    wait_until_healthy(lab)


def test_valkey_replica_with_corrupt_data_is_resynchronized(lab: Lab) -> None:
    machine, port = lab.fault_targets().find_valkey_instance("slave")
    host, directory, unit = lab.hosts[machine.name], f"/var/lib/valkey/{port}", f"valkey-server@{port}"
    host.check_output(
        f"systemctl kill --signal=KILL {unit}; head -c 4000 /dev/urandom > $(ls {directory}/appendonlydir/*.base.rdb)"
    )
    assert eventually(lambda: int(host.check_output(f"systemctl show -P NRestarts {unit}")) > 2, bool, 30)
    host.check_output(f"systemctl stop {unit}")
    # An instance that has never saved an RDB file has no dump.rdb.
    aside = f"/var/lib/valkey-{port}-before"
    host.check_output(f"mkdir {aside} && cd {directory} && mv appendonlydir $(ls dump.rdb 2> /dev/null) {aside}/")
    host.check_output(f"systemctl start {unit}")

    def link_status() -> str:
        with lab.valkey_admin(machine.name, port) as server:
            return str(server.info("replication").get("master_link_status"))

    assert eventually(link_status, lambda status: status == "up", 30) == "up"
    wait_until_healthy(lab)


def test_expired_certificates_are_renewed(lab: Lab) -> None:
    """One run of site.yml recovers a cluster whose services have all restarted with expired certificates."""
    print(f"{expired_certificates.expire_certificates(lab)} certificates expired")
    assert eventually(lambda: write_error(lab), bool)
    started = time.monotonic()
    lab.play("site")
    print(f"site.yml: {time.monotonic() - started:.0f} s")
    assert eventually(lambda: write_error(lab), lambda error: not error) == ""
    # Replicas and the archiver reconnect at their own intervals.
    retry(lambda: assert_check_passes(lab))
