# SPDX-License-Identifier: Apache-2.0
"""Role names are replaced where pg_dump prints them, and nowhere else."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.sql import quote_identifier, quote_literal
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_import.roles import (
    RoleMapping,
    list_roles,
    rename_roles,
)
from hypothesis import given
from hypothesis import strategies as st

# Names that look like parts of the statements around them.
NAMES = st.lists(
    st.sampled_from(["a", " TO ", " OWNER TO x;", '"', "'", "$$", "--", "\nGRANT ", ", ", ";"]), min_size=1
).map("".join)
STATEMENTS = (
    "ALTER TABLE public.{name} OWNER TO {role};",
    "ALTER FUNCTION public.{name}(a integer, b text) OWNER TO {role};",
    "GRANT SELECT({name}) ON TABLE public.{name} TO {role} WITH GRANT OPTION;",
    "REVOKE ALL ON SCHEMA {name} FROM {role};",
    "ALTER DEFAULT PRIVILEGES FOR ROLE {role} IN SCHEMA {name} GRANT SELECT ON TABLES  TO {role};",
    "ALTER DEFAULT PRIVILEGES FOR ROLE {role} REVOKE ALL ON FUNCTIONS FROM PUBLIC;",
    "CREATE POLICY {name} ON {name}.{name} AS RESTRICTIVE FOR SELECT TO {role}, {role} USING (({name} = {text}));",
    "CREATE USER MAPPING FOR {role} SERVER {name};",
    "SET SESSION AUTHORIZATION {role};",
    "COMMENT ON TABLE public.{name} IS {text};",
    "CREATE FUNCTION public.f() RETURNS void AS $_$\nGRANT ALL ON t TO other;\n'$_$;",
    "-- Name: it's; Owner: other",
    "ALTER TABLE ONLY public.{name} ALTER COLUMN c SET DEFAULT {text};",
)


@given(st.lists(st.sampled_from(STATEMENTS)), NAMES, NAMES, NAMES)
def test_only_role_names_are_replaced(statements: list[str], name: str, old: str, new: str) -> None:
    def render(role: str) -> str:
        return "\n".join(statements).format(
            name=quote_identifier(name), text=quote_literal(name), role=quote_identifier(role)
        )

    assert rename_roles(render(old), {old: new}.__getitem__) == render(new)
    assert list_roles(render(old)) == ([old] if "{role}" in "".join(statements) else [])


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("reader", "reader"),
        ("old_reader", "reader"),
        ("postgres", "app"),
        ("legacy", "app"),
        ("unknown", ""),
        ("to_superuser", ""),
        ("to_unknown", ""),
        ("dumper", ""),
        ("admin", ""),
    ],
)
def test_no_role_becomes_a_superuser_or_an_internal_user(name: str, expected: str) -> None:
    declared = {"old_reader": "reader", "to_superuser": "admin", "to_unknown": "missing"}
    existing = {"app": False, "reader": False, "dumper": False, "admin": True, "postgres": True}
    assert RoleMapping(declared, existing, "app", {"postgres", "legacy"}).find_target_role(name) == expected
