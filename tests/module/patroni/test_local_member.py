# SPDX-License-Identifier: Apache-2.0
"""What the lease protocol does to a real PostgreSQL server."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterator

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover import local_member
from drivers.deployment import Deployment
from support.lab import eventually


@pytest.fixture
def deployment() -> Iterator[Deployment]:
    with Deployment() as running:
        yield running


def test_hung_postmaster_does_not_respond_and_is_killed_with_its_backends(deployment: Deployment) -> None:
    server = deployment.primary
    socket = f"{server.directory}/.s.PGSQL.{server.port}"
    children = server.query("SELECT array_agg(pid::text) FROM pg_stat_activity WHERE pid <> pg_backend_pid()")
    postmaster = local_member.read_process_stat(children[0])[1]
    assert local_member.probe_server("127.0.0.1", server.port, 30)

    os.kill(int(postmaster), signal.SIGSTOP)
    begun = time.monotonic()
    try:
        assert not local_member.probe_server("127.0.0.1", server.port, 1)
        assert time.monotonic() - begun >= 1
    finally:
        local_member.LocalMember({"name": "a", "members": {"a": "127.0.0.1"}, "socket": socket}).kill_postgresql()

    def list_survivors() -> list[str]:
        # An exited process that has not been reaped yet has no working directory.
        return [process for process in (postmaster, *children) if os.path.exists(f"/proc/{process}/cwd")]

    assert eventually(list_survivors, lambda found: not found, 10) == []
    # A refused connection shows that the host is reachable.
    assert local_member.probe_server("127.0.0.1", server.port, 1)
    # PostgreSQL does not start while its lock file names a process that has not been reaped.
    assert not eventually(lambda: os.path.exists(f"/proc/{postmaster}"), lambda exists: not exists, 10)
    server.start()
