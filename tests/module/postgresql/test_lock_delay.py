# SPDX-License-Identifier: Apache-2.0
"""Locks by which applications lead are nobody's for a while after a promotion."""

from __future__ import annotations

import time

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import lock_delay
from support.servers.run_module import run_module

FREE = "NOT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory')"
LOCKS = {"postgres": [[-5000000000], [-1, 7], [822875848]]}
SECONDS = 3


def connect(server):
    return psycopg.connect(host=str(server.directory), port=server.port, user="postgres", autocommit=True)


@pytest.fixture
def standby(cluster):
    """A replica that may be promoted."""
    server = cluster.add_replica("next")
    yield server
    server.stop()
    cluster.primary.wait("NOT active FROM pg_replication_slots WHERE slot_name = 'next'")
    cluster.primary.query("SELECT pg_drop_replication_slot('next')")


def test_locks_of_sessions_and_of_lasting_transactions_are_found(cluster):
    with (
        connect(cluster.primary) as session,
        connect(cluster.primary) as lasting,
        cluster.primary.client.connect() as asking,
    ):
        session.execute("SELECT pg_advisory_lock(-5000000000), pg_advisory_lock(-1, 7), pg_advisory_lock_shared(3)")
        lasting.execute("BEGIN; SELECT pg_advisory_xact_lock(822875848)")
        # At each look this holder's transaction has just begun, as an ordinary one's has.
        asking.execute("SELECT pg_advisory_lock(4)")
        assert lock_delay.read_long_held_advisory_locks(asking) == LOCKS


def test_locks_outlast_a_promotion_and_go_by_themselves(standby):
    desired = {"locks": LOCKS, "socket_dir": str(standby.directory), "port": standby.port, "seconds": SECONDS}
    run_module("_postgresql_lock_delay", {**desired, "promotion_timeout": SECONDS})
    standby.wait(FREE)
    assert run_module("_postgresql_lock_delay", desired)["kept"] == 3
    with standby.client.connect() as asking:
        assert lock_delay.read_long_held_advisory_locks(asking) == LOCKS
    begun = time.monotonic()
    standby.query("SELECT pg_promote(false)")
    standby.wait("pg_try_advisory_xact_lock(822875848)")
    assert time.monotonic() - begun >= SECONDS
    standby.wait(FREE)
