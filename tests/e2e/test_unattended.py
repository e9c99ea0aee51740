# SPDX-License-Identifier: Apache-2.0
"""A cluster with the default settings, five years after its last playbook run.

Containers share the machine's clock, and Go programs such as etcd ignore libfaketime. The certificates are therefore moved into the past.
"""

from __future__ import annotations

import datetime
import functools
import subprocess
from pathlib import Path

import valkey
from support import backups, workload
from support.expired_certificates import age_certificates
from support.lab import Lab
from support.ledger import Ledger
from support.readiness import retry
from support.snapshots import wait_until_healthy

FIVE_YEARS = datetime.timedelta(days=5 * 366)


def test_cluster_accepts_connections_and_fails_over_after_five_years(lab: Lab, tmp_path: Path) -> None:
    tls = tmp_path / "tls"
    age_certificates(lab, FIVE_YEARS, tls)
    # Open connections and running services would hide an expired certificate.
    subprocess.run(["docker", "restart", "--time=60", *(f"{lab.name}-{host}" for host in lab.all_hosts)], check=True)
    wait_until_healthy(lab)
    for port in (6432, 5000):
        script = f"openssl s_client -starttls postgres -connect 127.0.0.1:{port} < /dev/null | openssl x509 -noout -startdate"
        year = int(lab.hosts["node1"].check_output(script).split()[-2])
        assert year <= datetime.datetime.now(datetime.UTC).year - 5

    connect = functools.partial(lab.connect, sslrootcert=str(tls / "ca.crt"), sslcert=str(tls / "clients/orderapp.crt"))
    former = lab.leader()
    with Ledger(connect, pause=0.1, reconnect=True) as ledger:
        retry(connect).close()
        workload.fail_over(lab)
    assert lab.leader() != former and ledger.acknowledged and ledger.lost() == []
    for port in (6432, 5000):
        with retry(functools.partial(connect, port=port)) as connection:
            connection.execute(f"CREATE TABLE written_through_{port} ()")

    options = lab.valkey_options("orderapp", lab.secret("valkey_user_orderapp")) | {"ssl_ca_certs": str(tls / "ca.crt")}
    with valkey.ValkeyCluster(host=lab.addresses["node1"], port=7001, **options) as client:
        assert client.set("key", "value")
    assert backups.run(lab, "now")["made"]
