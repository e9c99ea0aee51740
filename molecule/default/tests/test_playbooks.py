# SPDX-License-Identifier: Apache-2.0
"""Playbooks that must change and restart nothing on an installed cluster."""

from __future__ import annotations

from harness.lab import Lab

SERVICES = "etcd patroni pgbouncer haproxy keepalived valkey-server@7001 valkey-server@7002"


def invocations(lab: Lab) -> dict[str, str]:
    """Return what changes with every start of a service, on every host, the processes of PostgreSQL included."""
    command = f"systemctl show --property=Id,InvocationID,MainPID {SERVICES}; stat -c %Y /var/lib/postgresql/*/*/postmaster.pid"
    return {name: host.check_output(command) for name, host in lab.hosts.items()}


def test_site_changes_and_restarts_nothing(lab: Lab) -> None:
    before = invocations(lab)
    done = lab.play("site")
    assert done.changes == {}
    assert all(done.report["stats"][host]["ok"] > 20 for host in lab.hosts), "the run skipped hosts"
    assert invocations(lab) == before


def test_check_passes(lab: Lab) -> None:
    assert lab.play("check").changes == {}


def test_destroy_refuses_without_the_name_of_the_cluster(lab: Lab) -> None:
    before = invocations(lab)
    for arguments in ([], ["--extra-vars", "confirm_destroy=another"]):
        assert "confirm_destroy" in lab.play("destroy", *arguments, expect="failure").failures
    assert invocations(lab) == before
