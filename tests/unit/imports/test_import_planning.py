# SPDX-License-Identifier: Apache-2.0
"""Which obstacles stop an import, and which of them the operator may accept."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_import.planning import (
    ImportFacts,
    ImportPlan,
    plan_import,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_import.roles import RoleMapping

TABLE = {"name": "public.orders", "logged": True, "key": True, "identity": "d"}
TABLE |= {"computed": False, "scanned": False, "incomparable": []}
EMPTY = "not_owned not_permitted protected_users filtered publications event_triggers extensions extension_data locales"
FACTS = ImportFacts(
    source={"account": "mover", "version": 15, "bytes": 1 << 30, "wal_level": "logical", "is_replica": False}
    | {"free_slots": 5, "free_senders": 5, "may_replicate": True, "may_subscribe": True, "owns_database": True}
    | dict.fromkeys(EMPTY.split(), ()),
    contents={"tables": [TABLE], "objects": 0, "subscriptions": []},
    properties={"settings": ["work_mem=1GB"], "owner": "shop", "encoding": "UTF8"}
    | dict.fromkeys(("collate", "ctype"), "en_US.UTF-8"),
    roles=["shop"],
    can_unblock=True,
    target={"version": 17, "extensions": ["pg_cron"], "free_workers": 4, "wal_level": "logical"}
    | {"is_synchronous": True, "admits_source": True},
    locales=["C", "en_US.utf8"],
    is_target_used=False,
    encoding="UTF8",
    free_bytes=1 << 40,
)
KEYWORDS = (
    "offline",
    "omitted",
    "locale",
    "existing",
    "space",
    "keyless",
    "unlogged",
    "extension_data",
    "asynchronous",
)


def plan(changes: dict[str, Any], *accepted: str, reverse: bool = False) -> ImportPlan:
    merged = {name: getattr(FACTS, name) | new if isinstance(new, dict) else new for name, new in changes.items()}
    roles = RoleMapping({}, {"orderuser": False}, "orderuser", ["shop"])
    return plan_import(replace(FACTS, **merged), roles, "orderdb", accepted, reverse=reverse)


def test_plan_names_the_size_the_roles_and_the_settings() -> None:
    found = plan({}, reverse=True)
    assert (found.is_offline, found.keeps_locale) == (False, True)
    assert all(text in found.summary for text in ("GiB in 1 table", "shop becomes orderuser", "sets work_mem"))


@pytest.mark.parametrize(
    ("changes", "keyword"),
    [
        ({"source": {"wal_level": "replica"}}, "offline"),
        ({"source": {"may_replicate": False}}, "offline"),
        ({"source": {"free_slots": 1}}, "offline"),
        ({"contents": {"objects": 3}}, "offline"),
        ({"contents": {"tables": [TABLE | {"key": False, "incomparable": ["body"]}]}}, "offline"),
        ({"source": {"event_triggers": ["audit"]}}, "omitted"),
        ({"locales": ["C"]}, "locale"),
        ({"is_target_used": True}, "existing"),
        ({"free_bytes": 1 << 30}, "space"),
        ({"contents": {"tables": [TABLE | {"key": False}]}}, "keyless"),
        ({"contents": {"tables": [TABLE | {"logged": False}]}}, "unlogged"),
        ({"source": {"extension_data": ["spatial_ref_sys"]}}, "extension_data"),
        ({"target": {"is_synchronous": False}}, "asynchronous"),
    ],
)
def test_risk_is_accepted_only_with_its_own_keyword(changes: dict[str, Any], keyword: str) -> None:
    with pytest.raises(OperationError, match=f"or add {keyword} to import_accept"):
        plan(changes, *set(KEYWORDS) - {keyword})
    found = plan(changes, keyword)
    assert (found.is_offline, found.keeps_locale) == (keyword == "offline", keyword != "locale")


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"source": {"version": 12}}, "Expected 13 to 17"),
        ({"source": {"version": 18}}, "Expected 13 to 17"),
        ({"source": {"is_replica": True}}, "is a replica"),
        ({"source": {"owns_database": False}}, "member of shop"),
        ({"can_unblock": False}, "could not allow logins again"),
        ({"source": {"filtered": ["public.orders"]}}, "BYPASSRLS"),
        ({"source": {"extensions": ["pg_cron"]}}, "pg_cron cannot be imported"),
        ({"source": {"extensions": ["vector"]}}, "lacks the extensions vector"),
        ({"roles": ["reporter"]}, "reporter have no counterpart"),
        ({"locales": ["C"], "encoding": "LATIN1"}, "lack the database's locale"),
        ({"source": {"may_subscribe": False}}, "Use a superuser"),
        ({"source": {"may_subscribe": False, "version": 16}}, "pg_create_subscription"),
        ({"target": {"wal_level": "replica"}}, "needs wal_level=logical"),
        ({"source": {"wal_level": "replica"}}, "cannot be combined with a dump"),
    ],
)
def test_no_keyword_overrides_a_blocker(changes: dict[str, Any], message: str) -> None:
    with pytest.raises(OperationError, match=f"^Nothing was changed.*{message}"):
        plan(changes, *KEYWORDS, reverse=True)
