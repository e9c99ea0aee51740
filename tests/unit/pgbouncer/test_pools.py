# SPDX-License-Identifier: Apache-2.0
"""Parsing of the rows that PgBouncer's console returns."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer import pools

POOL = {
    "database": "orderdb", "user": "orderuser", "cl_active": 8, "cl_waiting": 1, "sv_active": 4, "sv_idle": 1,
    "sv_used": 2, "sv_tested": 1, "maxwait": 1, "maxwait_us": 500000, "pool_mode": "transaction",
}  # fmt: skip


def test_pools_exclude_the_console():
    assert pools.parse_pools([POOL, {**POOL, "database": "pgbouncer"}]) == [
        {
            "database": "orderdb",
            "user": "orderuser",
            "mode": "transaction",
            "clients_active": 8,
            "clients_waiting": 1,
            "servers_active": 4,
            "servers_idle": 4,
            "longest_wait": 1.5,
        }
    ]


def test_databases_exclude_the_console():
    database = {
        "name": "orderdb", "host": None, "port": 5000, "paused": 1, "disabled": 0, "current_connections": 2, "pool_size": 20
    }  # fmt: skip
    assert pools.parse_databases([database, {**database, "name": "pgbouncer"}]) == [
        {
            "name": "orderdb",
            "address": "local:5000",
            "paused": True,
            "disabled": False,
            "connections": 2,
            "pool_size": 20,
        }
    ]


def test_pools_of_several_processes_are_combined():
    rows = [POOL, {**POOL, "user": "other"}, {**POOL, "cl_active": 2, "maxwait": 3}]
    combined, other = pools.parse_pools(rows)
    assert (combined["clients_active"], combined["servers_idle"], combined["longest_wait"]) == (10, 8, 3.5)
    assert (other["user"], other["clients_active"]) == ("other", 8)


def test_database_is_paused_if_any_process_has_paused_it():
    row = {"name": "a", "host": None, "port": 1, "paused": 0, "disabled": 0, "current_connections": 2, "pool_size": 5}
    (database,) = pools.parse_databases([row, {**row, "paused": 1}, {**row, "paused": 1}, row])
    assert database["paused"] is True
    assert (database["connections"], database["pool_size"]) == (8, 20)
