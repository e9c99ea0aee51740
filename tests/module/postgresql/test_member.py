# SPDX-License-Identifier: Apache-2.0
"""Health checks of one real PostgreSQL server."""

from __future__ import annotations

from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import postgresql_checks


def list_findings(cluster, **options: Any) -> dict[str, str]:
    login = {"login_unix_socket": str(cluster.primary.directory), "login_port": cluster.primary.port}
    return {one.rule: one.found for one in postgresql_checks.check_local_server({"name": "node1", **login, **options})}


def check_server(cluster, **options: Any) -> dict[str, str]:
    """Leave out the finding that depends on this machine's disk."""
    return {rule: found for rule, found in list_findings(cluster, **options).items() if rule != "wal_retention_space"}


@pytest.mark.parametrize(("limit", "expected"), [("-1", "without limit"), ("500TB", "by 500"), ("1MB", "")])
def test_slot_limit_is_compared_with_the_free_space(cluster, limit: str, expected: str) -> None:
    cluster.primary.query(f"ALTER SYSTEM SET max_slot_wal_keep_size = '{limit}'")
    cluster.primary.query("SELECT pg_reload_conf(), pg_sleep(0.2)")
    found = list_findings(cluster).get("wal_retention_space", "")
    cluster.primary.query("ALTER SYSTEM RESET max_slot_wal_keep_size")
    cluster.primary.query("SELECT pg_reload_conf(), pg_sleep(0.2)")
    assert expected in found if expected else not found


def test_only_a_different_value_is_drift(cluster) -> None:
    assert (
        check_server(
            cluster, parameters={"work_mem": "4096kB", "fsync": False, "WAL_level": "Logical", "random_page_cost": 4.0}
        )
        == {}
    )
    assert check_server(cluster, parameters={"fsync": True}) == {"setting_drift": "off, from Patroni's configuration"}
    cluster.primary.query("ALTER SYSTEM SET work_mem = '1GB'")
    assert check_server(cluster) == {"setting_drift": "1GB, from ALTER SYSTEM"}
    assert check_server(cluster, parameters={"work_mem": "1024MB"}) == {}
    cluster.primary.query("ALTER SYSTEM RESET work_mem")


def test_undeclared_logins_and_tables_at_risk_are_reported(cluster) -> None:
    cluster.primary.query("CREATE DATABASE risky")
    cluster.primary.query(
        """CREATE USER declared; CREATE USER guest; CREATE PUBLICATION feed FOR ALL TABLES; CREATE UNLOGGED TABLE carts ();
        CREATE TABLE notes (text text COLLATE "en-x-icu" UNIQUE); UPDATE pg_collation SET collversion = '1' WHERE collname = 'en-x-icu'""",
        "risky",
    )
    assert {rule: text.rpartition(": ")[2] for rule, text in check_server(cluster, users=["declared"]).items()} == {
        "undeclared_logins": "guest can log in",
        "unlogged_tables": "public.carts",
        "replica_identity": "public.notes",
        "collation_version": "public.notes_text_key",
    }
    cluster.primary.query("DROP DATABASE risky WITH (FORCE)")
    cluster.primary.query("DROP USER declared, guest")


def test_only_a_password_that_is_about_to_expire_is_reported(cluster) -> None:
    ends = {"soon": "29 days", "later": "31 days", "expired": "-1 day", "restorer": "1 hour"}
    for name, interval in ends.items():
        cluster.primary.query(
            f"DO $$ BEGIN EXECUTE format('CREATE USER {name} VALID UNTIL %L', now() + interval '{interval}'); END $$"
        )
    found = check_server(cluster, users=list(ends))
    cluster.primary.query(f"DROP USER {', '.join(ends)}")
    assert found == {"password_expiry": "passwords that expire within 30 days: soon"}
