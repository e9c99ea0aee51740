# SPDX-License-Identifier: Apache-2.0
"""What docs/security.md says of a revoked certificate, of who logged in, and of PgBouncer's user."""

from __future__ import annotations

import json
import shutil
import ssl
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from cryptography import x509
from lab_access import Lab, ansible_playbook, changes, patroni_leader

SITE = ("playbooks/site.yml", "--tags", "tls,etcd,patroni,pgbouncer,haproxy")
ETCD_PEM = "tls/hosts/node1/etcd.pem"


@pytest.fixture(scope="module")
def lost(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """libpq's options for the application's certificate of before, which is revoked now, as a host's is. Logins are recorded meanwhile."""
    certificate, key = (shutil.copy(path, tmp_path_factory.mktemp("lost")) for path in lab.client_certificate)
    of_host = shutil.copy(lab.secrets / ETCD_PEM, Path(key).parent)
    numbers = [x509.load_pem_x509_certificate(Path(pem).read_bytes()).serial_number for pem in (certificate, of_host)]
    wish = {"tls_revoked": [f"{number:X}" for number in numbers], "cluster_audit": True}
    try:
        changes(ansible_playbook(*SITE, "-e", json.dumps(wish)))
        yield {"sslcert": str(certificate), "sslkey": str(key)}
    finally:
        changes(ansible_playbook(*SITE))


@pytest.mark.parametrize(("wish", "user"), [("postgres", "postgres"), ("auto", "postgres"), ("pgbouncer", "pgbouncer")])
def test_pgbouncer_changes_its_user_only_if_asked(lab: Lab, wish: str, user: str) -> None:
    done = ansible_playbook("playbooks/site.yml", "--tags", "tls,pgbouncer", "-e", f"cluster_pgbouncer_user={wish}")
    assert bool(changes(done)) == (wish != "auto")
    for name, host in lab.hosts.items():
        assert host.check_output("ps -C pgbouncer -o user:20=").split() == [user]
        assert host.service("pgbouncer-renew").is_running
        lab.sql(lab.addresses[name], 6432, "orderdb").close()


def test_postgresql_refuses_the_revoked_certificate_and_takes_the_new_one(lab: Lab, lost: dict[str, str]) -> None:
    for port in (5000, 5001):
        with pytest.raises(psycopg.OperationalError, match="certificate revoked"):
            lab.sql(lab.vip, port, "orderdb", **lost)
        lab.sql(lab.vip, port, "orderdb").close()
    changes(ansible_playbook("playbooks/check.yml"))


def test_the_statistics_refuse_the_revoked_certificate(lab: Lab, lost: dict[str, str]) -> None:
    def status(certificate: str | Path, key: str | Path) -> int:
        context = ssl.create_default_context(cafile=lab.certificate_authority)
        context.load_cert_chain(certificate, key)
        direct = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        with direct.open(f"https://{lab.vip}:7000/metrics", timeout=30) as answer:
            return int(answer.status)

    assert status(*lab.client_certificate) == 200
    with pytest.raises(OSError, match=r"revoked|reset|EOF"):
        status(*lost.values())


@pytest.mark.parametrize("port", [2379, 2380])
def test_etcd_refuses_a_members_revoked_certificate(lab: Lab, lost: dict[str, str], port: int) -> None:
    """From the member's own host, as etcd compares a peer's address with its certificate."""
    host, url = lab.hosts["node1"], f"https://{lab.addresses['node2']}:{port}/version"
    former = Path(lost["sslkey"]).with_name("etcd.pem").read_text()
    program = (
        "import ssl, sys, urllib.request; context = ssl.create_default_context(cafile='/etc/ssl/holdfast/ca.crt'); "
        "context.load_cert_chain(sys.argv[1]); urllib.request.urlopen(sys.argv[2], context=context, timeout=30)"
    )
    copy = host.check_output("mktemp")
    host.check_output("printf %%s %s > %s", former, copy)
    answers = [host.run("python3 -c %s %s %s", program, pem, url).rc for pem in ("/etc/ssl/holdfast/etcd.pem", copy)]
    host.check_output("rm %s", copy)
    assert answers == [0, 1]


def test_the_pools_rely_on_the_password(lab: Lab, lost: dict[str, str]) -> None:
    with pytest.raises(psycopg.OperationalError, match="authentication failed"):
        lab.sql(lab.vip, 6432, "orderdb", **lost, password="wrong")


@pytest.mark.usefixtures("lost")
def test_the_journal_tells_who_came_from_where(lab: Lab) -> None:
    name = patroni_leader(lab)
    address = lab.addresses[name]
    own = f"{address.rpartition('.')[0]}.1:"
    lab.sql(address, 5000, "orderdb").close()
    with lab.sql(address, 6432, "orderdb", application_name="till") as connection:
        assert f"till - {own}" in str(connection.execute("SHOW application_name").fetchone())
    expected = {
        "patroni": f"{address} LOG:  connection authorized: user=orderuser database=orderdb",
        "pgbouncer": f"orderdb/orderuser@{own}.* login attempt",
        "haproxy": f"{own}.* read_write ",
    }
    for unit, line in expected.items():
        assert lab.hosts[name].check_output("journalctl --quiet --since=-1min --unit %s --grep %s", unit, line)
