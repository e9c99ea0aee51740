# SPDX-License-Identifier: Apache-2.0
"""Removing a declaration takes effect on a real server."""

from __future__ import annotations

import os
from typing import Any

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.session_defaults import (
    parse_declared_defaults,
)
from drivers.deployment import Deployment
from hypothesis import given, settings
from hypothesis import strategies as st
from support.servers.run_module import fail_module, run_module

USERS, SCHEMAS = ["ann", "bob", "o'x y"], ["sales", "Audit"]
TABLES = "CREATE TABLE items (id serial PRIMARY KEY)"
SETTINGS = st.fixed_dictionaries({}, optional={"work_mem": st.sampled_from(["5MB", "6MB"]), "TimeZone": st.just("UTC")})
ROLE = """
SELECT rolcreatedb, rolcreaterole, rolinherit, rolcanlogin, rolconnlimit, nullif(rolvaliduntil, 'infinity'),
       ARRAY(SELECT roleid::regrole::text FROM pg_auth_members WHERE member = r.oid ORDER BY 1),
       ARRAY(SELECT (setdatabase <> 0) || one FROM pg_db_role_setting, unnest(setconfig) one WHERE setrole = r.oid ORDER BY 1),
       has_database_privilege(r.oid, 'postgres', 'CONNECT')
FROM pg_roles r WHERE rolname = ANY (%s) ORDER BY rolname"""
DATABASE = """
SELECT datdba::regrole::text, datconnlimit, ARRAY(SELECT unnest(datacl)::text ORDER BY 1),
       ARRAY(SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setdatabase = d.oid AND setrole = 0 ORDER BY 1)
FROM pg_database d WHERE datname = 'shop'"""
# Schemas and tables are data: they stay, and so do their owners' own privileges.
PRIVILEGES = """
SELECT nspname, name, grantee::regrole::text, privilege_type FROM pg_namespace n, LATERAL (
  SELECT '' AS name, nspowner AS owner, nspacl AS acl
  UNION ALL SELECT relname::text, relowner, relacl FROM pg_class WHERE relnamespace = n.oid
  UNION ALL SELECT concat(defaclrole::regrole, defaclobjtype), 0, defaclacl FROM pg_default_acl WHERE defaclnamespace = n.oid
) AS objects, aclexplode(acl) WHERE nspname = ANY (%s) AND grantee <> owner ORDER BY 1, 2, 3, 4"""
Entries = list[dict[str, Any]]


class Server:
    """Applies declarations as the role does."""

    def __init__(self, tier: Deployment) -> None:
        self.primary = tier.primary
        self.login = {"login_unix_socket": str(tier.primary.directory), "login_port": tier.primary.port}

    def connect(self, database: str = "postgres", user: str = "postgres") -> psycopg.Connection[Any]:
        return psycopg.connect(
            host=str(self.primary.directory), port=self.primary.port, user=user, dbname=database, autocommit=True
        )

    def apply(self, users: Entries, databases: Entries, *, check: bool = False, **options: Any) -> dict[str, Any]:
        arguments = {
            "roles": [{key: one[key] for key in one if "settings" not in key} | {"exclusive": True} for one in users],
            "databases": [one | {"exclusive": True} for one in databases],
            "keep_settings": [[one.database, one.role, one.name] for one in parse_declared_defaults(databases, users)],
        }
        result = run_module("postgresql_objects", {**self.login, **arguments, **options}, check=check)
        run_module("postgresql_session_defaults", {**self.login, "roles": users, "databases": databases}, check=check)
        return result

    def reset(self) -> None:
        """Drop everything that declarations create. A new database gets its tables from the template."""
        self.primary.query("DROP DATABASE IF EXISTS shop WITH (FORCE)")
        self.primary.query("ALTER ROLE postgres IN DATABASE template1 RESET ALL")
        run_module("_postgresql_retire", {**self.login, "absent": USERS})

    def state(self, users: Entries, databases: Entries) -> list[Any]:
        with self.connect("shop" if databases else "postgres") as connection:
            found = connection.execute(ROLE, ([user["name"] for user in users],)).fetchall()
            return [
                found,
                *([*connection.execute(DATABASE), *connection.execute(PRIVILEGES, (SCHEMAS,))] if databases else ()),
            ]


@pytest.fixture(
    scope="module",
    params=[pytest.param(("bookworm", 15), marks=pytest.mark.e2e_full), ("trixie", 17)],
    ids=["15", "17"],
)
def server(request):
    with Deployment(request.param) as tier:
        for schema in SCHEMAS:
            tier.primary.query(f'CREATE SCHEMA "{schema}" {TABLES}', "template1")
        yield Server(tier)


@st.composite
def declarations(draw: st.DrawFn) -> tuple[Entries, Entries]:
    names = draw(st.lists(st.sampled_from(USERS), min_size=1, unique=True))
    one, some = st.sampled_from(names), st.lists(st.sampled_from(names), unique=True)
    entry = st.fixed_dictionaries(
        {"schema": st.sampled_from(SCHEMAS), "read": some}, optional={"owner": one, "write": some, "load": some}
    )
    common = {"settings": SETTINGS, "connection_limit": st.integers(5, 6)}
    database = st.fixed_dictionaries(
        {"name": st.just("shop"), "access": st.lists(entry, max_size=2, unique_by=lambda access: access["schema"])},
        optional={"owner": one, "users": some, **common},
    )
    databases, users = [draw(database)] if draw(st.integers(0, 4)) < 4 else [], []
    for position, name in enumerate(names):
        optional = {
            "flags": st.lists(st.sampled_from(["CREATEDB", "CREATEROLE", "NOINHERIT", "NOLOGIN"]), unique=True),
            "member_of": st.lists(st.sampled_from(["pg_write_all_data", *names[:position]]), unique=True),
            "expires": st.just("2040-01-01"),
            "database_settings": st.fixed_dictionaries({one["name"]: SETTINGS for one in databases}),
        }
        users.append(draw(st.fixed_dictionaries({"name": st.just(name)}, optional=optional | common)))
    return users, databases


@settings(max_examples=int(os.environ.get("HOLDFAST_EXAMPLES", "10")), deadline=None)
@given(st.lists(declarations(), min_size=2, max_size=4))
def test_only_the_last_declaration_counts(server: Server, sequence: list[tuple[Entries, Entries]]) -> None:
    server.reset()
    for declaration in sequence:
        server.apply(*declaration, confirm_revoke=True)
    last = sequence[-1]
    assert server.apply(*last, confirm_revoke=True)["changes"] == []
    converged = server.state(*last)
    server.reset()
    assert server.apply(*last)["unconfirmed"] == []
    assert converged == server.state(*last)


def test_only_the_first_revocation_needs_confirmation(server: Server) -> None:
    server.reset()
    server.primary.query("CREATE USER ann IN ROLE pg_monitor")
    users, expected = [{"name": "ann"}], ["revoke pg_monitor from ann"]
    for _run in range(2):
        assert server.apply(users, [])["unconfirmed"] == expected
    assert expected[0] in server.apply(users, [], confirm_revoke=True, check=True)["diff"]["prepared"]
    assert expected[0] in server.apply(users, [], confirm_revoke=True)["changes"]
    server.primary.query("GRANT pg_monitor TO ann")
    assert server.apply(users, [])["changes"] == expected


def test_grants_in_undeclared_schemas_stay(server: Server) -> None:
    server.reset()
    declaration = [{"name": "ann"}], [{"name": "shop"}]
    server.apply(*declaration)
    server.primary.query("GRANT SELECT ON sales.items TO ann", "shop")
    assert server.apply(*declaration, confirm_revoke=True)["changes"] == []


def test_absent_owner_is_locked_and_keeps_its_data(server: Server) -> None:
    server.reset()
    server.apply([{"name": "ann"}], [{"name": "shop", "users": ["ann"]}])
    server.primary.query("ALTER TABLE sales.items OWNER TO ann", "shop")
    client, options = server.connect("shop", "ann"), {**server.login, "absent": ["ann"]}
    fail_module("_postgresql_retire", options, check=True)
    client.execute("SELECT 1")
    assert "REASSIGN OWNED" in fail_module("_postgresql_retire", options)
    with pytest.raises(psycopg.OperationalError):
        client.execute("SELECT 1")
    server.primary.query("REASSIGN OWNED BY ann TO postgres", "shop")
    assert "drop role ann" in run_module("_postgresql_retire", options)["changes"]
    assert not run_module("_postgresql_retire", options)["changed"]
    assert server.primary.query("SELECT count(*) FROM sales.items", "shop") == 0


def test_removed_application_keeps_its_access_until_it_is_retired(server: Server) -> None:
    server.reset()
    server.apply([{"name": "ann"}, {"name": "bob"}], [{"name": "shop", "owner": "ann", "users": ["bob"]}])
    server.apply([], [{"name": "shop"}], exempt_roles=["ann", "bob"])
    admitted = (
        "SELECT count(*) FROM unnest('{ann,bob}'::name[]) one WHERE has_database_privilege(one, 'shop', 'CONNECT')"
    )
    assert server.primary.query(admitted) == 2
    server.apply([], [{"name": "shop"}])
    assert server.primary.query(admitted) == 0


def test_undeclared_user_keeps_its_access_only_when_a_database_is_first_declared(server: Server) -> None:
    server.reset()
    server.primary.query("CREATE USER bob")
    for expected in (True, False):
        server.primary.query("DROP DATABASE IF EXISTS shop")
        server.primary.query("CREATE DATABASE shop")
        server.apply([{"name": "ann"}], [{"name": "shop", "owner": "ann"}])
        assert server.primary.query("SELECT has_database_privilege('bob', 'shop', 'CONNECT')") is expected
