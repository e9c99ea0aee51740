# SPDX-License-Identifier: Apache-2.0
"""Which pools are renewed."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.reconnect import (
    is_known_database,
    select_pools_to_reconnect,
)

DATABASES = [
    {"name": "orderdb_ro", "database": "orderdb"},
    {"name": "orderdb_session", "database": "orderdb"},
    {"name": "orderdb", "database": "orderdb"},
    {"name": "other", "database": "other"},
]
POOLS = [
    {"database": "orderdb", "pool_mode": "transaction"},
    {"database": "orderdb_ro", "pool_mode": "transaction"},
    {"database": "orderdb_session", "pool_mode": "session"},
    {"database": "other", "pool_mode": "statement"},
    {"database": "pgbouncer", "pool_mode": "statement"},
]


def test_all_aliases_are_renewed_except_session_pools():
    assert select_pools_to_reconnect(DATABASES, POOLS, "orderdb") == ["orderdb", "orderdb_ro"]


def test_empty_name_selects_all_databases():
    assert select_pools_to_reconnect(DATABASES, POOLS) == ["orderdb", "orderdb_ro", "other"]


def test_without_pools_there_is_nothing_to_renew():
    assert select_pools_to_reconnect(DATABASES, [], "orderdb") == []


def test_database_is_known_by_name_or_target():
    assert is_known_database(DATABASES, "orderdb")
    assert is_known_database(DATABASES, "orderdb_ro")
    assert not is_known_database(DATABASES, "ordrdb")
