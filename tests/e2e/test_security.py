# SPDX-License-Identifier: Apache-2.0
"""Certificate revocation, connection auditing and PgBouncer's system user, as described in docs/security.md."""

from __future__ import annotations

import shutil
import ssl
import urllib.request
from pathlib import Path

import psycopg
import pytest
from cryptography import x509
from support import TLS
from support.lab import Lab

SITE = ("site", "--tags", "tls,etcd,patroni,pgbouncer,haproxy")


def metrics_status(lab: Lab, certificate: Path, key: Path) -> int:
    """Request HAProxy's metrics with a client certificate and return the HTTP status. Raises OSError."""
    context = ssl.create_default_context(cafile=lab.certificate_authority)
    context.load_cert_chain(certificate, key)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(f"https://{lab.vip}:7000/metrics", timeout=30) as response:
        return int(response.status)


def etcd_accepts(lab: Lab, port: int, certificate: str) -> bool:
    """Return whether etcd on node2 accepts a certificate file on node1. etcd matches a peer's address with its certificate."""
    script = (
        f"import ssl, sys, urllib.request; context = ssl.create_default_context(cafile='{TLS}/ca.crt'); "
        "context.load_cert_chain(sys.argv[1]); urllib.request.urlopen(sys.argv[2], context=context, timeout=30)"
    )
    url = f"https://{lab.addresses['node2']}:{port}/version"
    return bool(lab.hosts["node1"].run_expect([0, 1], "python3 -c %s %s %s", script, certificate, url).rc == 0)


def test_pgbouncer_changes_its_system_user_only_on_request(lab: Lab) -> None:
    for setting, user in (("postgres", "postgres"), ("auto", "postgres"), ("pgbouncer", "pgbouncer")):
        done = lab.play("site", "--tags", "tls,pgbouncer", cluster_pgbouncer_user=setting)
        assert bool(done.changes) == (setting != "auto"), setting
        for name, host in lab.hosts.items():
            assert host.check_output("ps -C pgbouncer -o user:20=").split() == [user]
            assert host.service("pgbouncer-renew").is_running
            lab.connect(lab.addresses[name]).close()


def test_revoked_certificates_are_rejected_and_their_replacements_accepted(lab: Lab, tmp_path: Path) -> None:
    """This does not start from a snapshot with revoked certificates, because the running services must load the new CRL."""
    originals = (*lab.client_certificate, lab.exported / "tls/hosts/node1/etcd.pem")
    certificate, key, member = (Path(shutil.copy(path, tmp_path)) for path in originals)
    serials = [x509.load_pem_x509_certificate(path.read_bytes()).serial_number for path in (certificate, member)]
    lab.play(*SITE, tls_revoked=[f"{serial:X}" for serial in serials])

    # PostgreSQL
    for port in (5000, 5001):
        with pytest.raises(psycopg.OperationalError, match="certificate revoked"):
            lab.connect(port=port, sslcert=str(certificate), sslkey=str(key))
        lab.connect(port=port).close()
    lab.play("check")

    # HAProxy's statistics
    assert metrics_status(lab, *lab.client_certificate) == 200
    with pytest.raises(OSError, match=r"revoked|reset|EOF"):
        metrics_status(lab, certificate, key)

    # etcd's client and peer ports
    lab.hosts["node1"].check_output("printf %%s %s > /tmp/revoked.pem", member.read_text())
    for port in (2379, 2380):
        assert etcd_accepts(lab, port, f"{TLS}/etcd.pem")
        assert not etcd_accepts(lab, port, "/tmp/revoked.pem")

    # PgBouncer does not check the CRL, so it relies on the password.
    with pytest.raises(psycopg.OperationalError, match="authentication failed"):
        lab.connect(sslcert=str(certificate), sslkey=str(key), password="wrong")


def test_audit_logs_the_user_and_address_of_each_connection(lab: Lab) -> None:
    lab.play(*SITE, cluster_audit=True)
    leader = lab.leader()
    address = lab.addresses[leader]
    client = f"{address.rpartition('.')[0]}.1:"
    lab.connect(address, 5000).close()
    with lab.connect(address, application_name="till") as connection:
        assert f"till - {client}" in str(connection.execute("SHOW application_name").fetchone())
    expected = {
        "patroni": f"{address} LOG:  connection authorized: user=orderuser database=orderdb",
        "pgbouncer": f"orderdb/orderuser@{client}.* login attempt",
        "haproxy": f"{client}.* read_write ",
    }
    for unit, pattern in expected.items():
        assert lab.hosts[leader].check_output("journalctl --quiet --since=-1min --unit %s --grep %s", unit, pattern)
