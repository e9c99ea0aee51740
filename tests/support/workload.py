# SPDX-License-Identifier: Apache-2.0
"""A mixed PostgreSQL and Valkey workload, and the assertions that tests of planned maintenance share."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg

from support import TLS, backups
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.pgbench import Pgbench
from support.servers import valkey_load

KEYS = 500
# Without a pause, the Valkey client and its servers use a full core.
VALKEY_PAUSE = 0.01


def load_data(lab: Lab) -> None:
    """Load the keys that the Valkey client of `run_applications` reads. Call this once, before the first `run_applications` block."""
    valkey_load.fill(7001, KEYS, 0, lab.valkey_login)


@contextmanager
def run_applications(lab: Lab, *, logins: bool = True, connect_timeout: int = 30) -> Iterator[None]:
    """Run the workload during a block, and assert that no client receives an error or loses a write.

    The workload consists of pooled writers, pgbench, a Valkey client, and a client that reconnects for every transaction with the
    current password and certificate. With logins=False, errors of that last client are only printed.
    """

    def log_in() -> psycopg.Connection[Any]:
        return lab.connect(
            password=lab.secret(f"postgresql_user_{lab.environment['PGUSER']}"), connect_timeout=connect_timeout
        )

    # PgBouncer 1.18 in Debian 12 does not support prepared statements.
    prepared = lab.suite != "bookworm"
    Pgbench.initialize(lab, scale=1)
    with (
        Ledger.pooled(lab, prepared=prepared, pause=0.1) as pooled,
        Pgbench(lab, "prepared" if prepared else "simple", script="tpcb-like", rate=80) as pgbench,
        Ledger(log_in, pause=0.2, reconnect=True, table="ledger_logins") as reconnecting,
        valkey_load.Load(7001, KEYS, lab.valkey_login, pause=VALKEY_PAUSE) as cluster,
    ):
        yield
    print(
        f"{len(pooled.acknowledged)} transactions, longest {pooled.longest_wait():.2f} s; "
        f"{len(reconnecting.acknowledged)} new connections, {len(reconnecting.errors)} failed; "
        f"Valkey {cluster.seen['operations']} operations"
    )
    assert (pgbench.failed, pgbench.errors) == (0, []), pgbench.output
    assert pooled.errors == [], pooled.errors
    assert pooled.lost() == [], "acknowledged writes were lost"
    assert pooled.acknowledged, "no write was acknowledged"
    assert cluster.seen["errors"] == [], cluster.seen["errors"]
    assert cluster.seen["wrong"] == [], cluster.seen["wrong"]
    if logins:
        assert reconnecting.errors == [], reconnecting.errors
    else:
        print("\n".join(reconnecting.errors))


def rotate_passwords(lab: Lab) -> None:
    """Rotate the passwords and rewrite connection.env."""
    lab.play("rotate_passwords")
    lab.play("molecule/default/connection.yml")


def assert_rejected(lab: Lab, text: str, playbook: str, /, *arguments: str, **variables: Any) -> None:
    """Assert that a playbook fails with the given text before it changes anything."""
    done = lab.play(playbook, *arguments, expect="failure", **variables)
    assert text in done.stdout, done.failures
    assert done.changes == {}, done.changes


def lose_passphrase(lab: Lab) -> None:
    """Encrypt the secret store with a passphrase that no later run has."""
    lab.play("secrets", secrets_new_passphrase_file=lab.directory / "lost.passphrase")
    (lab.directory / "lost.passphrase").unlink()


def assert_unchanged(lab: Lab) -> None:
    """Assert that site.yml changes nothing."""
    changes = lab.play("site").changes
    assert changes == {}, changes


def assert_healthy(lab: Lab) -> None:
    """Assert with direct queries that all services are fully redundant, and that the backups have no critical finding."""
    lab.fault_targets().await_health(60, spread=False)
    critical = [one for one in backups.run(lab, "catalog")["findings"] if one["severity"] == "critical"]
    assert critical == [], critical


def assert_check_passes(lab: Lab, severity: str = "warning") -> None:
    """Assert that check.yml has no finding of this severity or higher."""
    lab.play("check", check_fail_on=severity)


def read_findings(lab: Lab, rule: str) -> dict[str, str]:
    """Return what check.yml has found for a rule, by place."""
    text = lab.play("check", check_format="json", check_fail_on="none").stdout
    report, _end = json.JSONDecoder().raw_decode(text[text.index("{") :])
    return {one["where"]: one["found"] for one in report["findings"] if one["rule"] == rule}


def fail_over(lab: Lab) -> None:
    """Kill the primary, and wait until it has rejoined as a replica."""
    former = lab.leader()
    lab.hosts[former].check_output("kill -KILL $(head -1 /var/lib/postgresql/*/lab/postmaster.pid)")
    others = [name for name in lab.hosts if name != former]
    assert eventually(lambda: [one for one in others if lab.sql("SELECT pg_is_in_recovery()", host=one) == "f"], bool)
    lab.wait_for_replicas()


def read_trusted_cas(lab: Lab) -> list[str]:
    """Return the trusted CA certificates, and assert that the controller and all hosts have the same ones."""

    def certificates(text: str) -> list[str]:
        return re.findall(r"-----BEGIN CERTIFICATE-----(.*?)-----END", text, re.DOTALL)

    trusted = certificates(lab.certificate_authority.read_text())
    for name, host in lab.all_hosts.items():
        assert certificates(host.file(f"{TLS}/ca.crt").content_string) == trusted, name
    return trusted


def read_start_markers(lab: Lab) -> dict[str, str]:
    """Return each host's postmaster PID and PgBouncer start time, which change if either restarts."""
    command = (
        "head -1 /var/lib/postgresql/*/*/postmaster.pid; systemctl show --value -p ExecMainStartTimestamp pgbouncer"
    )
    return {name: host.check_output(command) for name, host in lab.hosts.items()}


def read_invocations(lab: Lab) -> dict[str, str]:
    """Return a text for each host that changes when PostgreSQL or any service of the stack restarts."""
    services = "etcd patroni pgbouncer haproxy keepalived valkey-server@7001 valkey-server@7002"
    command = (
        f"systemctl show --property=Id,InvocationID,MainPID {services}; head -1 /var/lib/postgresql/*/*/postmaster.pid"
    )
    return {name: host.check_output(command) for name, host in lab.hosts.items()}
