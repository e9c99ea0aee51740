# SPDX-License-Identifier: Apache-2.0
"""Readiness checks for labs whose topology, ports or version differ from those of the standard lab."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

import psycopg

from support import TLS
from support.lab import Lab

Value = TypeVar("Value")
VALKEY_PORTS = (7001, 7002)


def retry(check: Callable[[], Value], seconds: float = 180) -> Value:
    """Call a function until it raises no assertion or PostgreSQL error, and return its result. Raises the last error."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return check()
        except (AssertionError, psycopg.Error):
            if time.monotonic() > deadline:
                raise
        time.sleep(0.5)


def wait_for_result(lab: Lab, host: str, query: str, expected: str) -> None:
    """Wait until a query on a host returns the expected output."""

    def check() -> None:
        output = lab.sql(query, host=host)
        assert output == expected, f"{host}: {query}: expected {expected!r}, got {output!r}"

    retry(check, 120)


def wait_for_postgresql(lab: Lab, port: int = 6432) -> None:
    """Wait until all replicas stream and the application can connect to a port of the virtual IP."""
    retry(lambda: lab.wait_for_replicas(0))
    retry(lambda: lab.connect(port=port, connect_timeout=10).close())


def valkey_cli(lab: Lab, host: str, port: int, command: str) -> str:
    """Run a command on a Valkey instance as the administrator, from its own host, and return the reply as text."""
    tls = f"--tls --cacert {TLS}/ca.crt --cert {TLS}/valkey.pem --key {TLS}/valkey.pem"
    script = f"REDISCLI_AUTH=%s valkey-cli --no-auth-warning --user admin {tls} -h %s -p {port} {command}"
    return str(lab.hosts[host].check_output(script, lab.secret("valkey_admin"), lab.addresses[host]))


def wait_for_valkey(lab: Lab) -> None:
    """Wait until the Valkey cluster is available, and every host has one primary and one synchronized replica."""

    def check() -> None:
        for host in lab.hosts:
            replication = "".join(valkey_cli(lab, host, port, "INFO replication") for port in VALKEY_PORTS)
            assert "role:master" in replication, f"{host}: {replication}"
            assert "master_link_status:up" in replication, f"{host}: {replication}"
            for port in VALKEY_PORTS:
                assert "cluster_state:ok" in valkey_cli(lab, host, port, "CLUSTER INFO"), f"{host}:{port} is down"

    retry(check)
