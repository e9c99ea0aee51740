# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a rotation of the PostgreSQL, PgBouncer and etcd passwords. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..framework import Step, StepHost, Task, Tasks, step


def reconcile_etcd_users(name: str, hosts: Sequence[str], **overrides: Any) -> Step:
    """Return the step that gives etcd the users and passwords that follow from the files in the secret store."""

    def list_tasks(host: StepHost) -> Tasks:
        etcd = host.plan["etcd"]
        arguments = {**etcd["connection"], **etcd["access"], "wait_timeout": etcd["restart_timeout"]}
        yield Task("etcd_auth", arguments | overrides)

    return Step(name, hosts, list_tasks)


@step("Suppress the alerts of the route probes until monitoring has the new password")
def suppress_route_alerts(_host: StepHost) -> Tasks:
    """The playbook updates monitoring after both engines."""
    yield Task("_suppress_alerts", {"services": ["passwords"]})


@step("Find the leader")
def find_leader(host: StepHost) -> Tasks:
    """Return the `leader`."""
    yield Task("patroni_cluster_info", host.plan["patroni"]["connection"])


@step("Change the PostgreSQL passwords and immediately reload PgBouncer")
def change_passwords(host: StepHost) -> Tasks:
    """One module does both, because new logins fail in between."""
    patroni = host.plan["patroni"]
    arguments = {
        "users": patroni["user_passwords"],
        "login_port": host.plan["ports"]["postgresql"],
        "pools": {**patroni["pools"], "passwords": host.plan["pgbouncer"]["console_passwords"]},
    }
    yield Task("postgresql_passwords", arguments)


@step("Test the pg_rewind user's login and verify that all replicas are streaming")
def verify_replication(host: StepHost) -> Tasks:
    """Fail if a disconnected replica cannot reconnect with the new password."""
    arguments = {
        "members": host.plan["patroni"]["replication_check"]["members"],
        "patroni_urls": host.plan["patroni"]["urls"],
        "login_user": "rewinder",
        "login_password": host.plan["postgresql_rewind_password"],
        "ca_cert": host.plan["ca_cert"],
        "client_cert": f"{host.plan['tls_dir']}/rewinder.pem",
    }
    # A replica can take up to wal_retrieve_retry_interval (5 s) to reconnect.
    yield Task(
        "postgresql_replication_check", arguments, until=lambda result: not result.get("failed"), retries=6, delay=5
    )
