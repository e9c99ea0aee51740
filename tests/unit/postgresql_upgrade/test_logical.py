# SPDX-License-Identifier: Apache-2.0
"""Logical upgrades: restrictions, the restore order of the schema, and the settings of the target servers."""

from __future__ import annotations

from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.config import UPGRADE_SLOTS
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import patroni_handover
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical import (
    prerequisites,
    queries,
    schema_dump,
    settings,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.stages import COPY_NAME
from hypothesis import given
from hypothesis import strategies as st

MEANS: dict[str, Any] = {
    "statement_timeout": "0",
    "transaction_timeout": "0",
    "max_replication_slots": 10,
    "max_wal_senders": 10,
    "slots": 2,
    "senders": 2,
}
TABLE: dict[str, Any] = {
    "name": "public.t",
    "logged": True,
    "bytes": 8192,
    "identity": "d",
    "key": True,
    "computed": False,
    "scanned": False,
    "incomparable": [],
}
CONTENTS: dict[str, Any] = {"objects": 0, "subscriptions": [], "tables": [TABLE]}


def test_a_good_server_has_no_problems() -> None:
    assert list(prerequisites.find_server_blockers(MEANS, [], 7)) == []
    assert list(prerequisites.find_database_blockers("shop", CONTENTS)) == []


@pytest.mark.parametrize(
    ("means", "slots", "databases", "word", "text"),
    [
        ({}, [{"name": "feed"}], 1, "slots", "feed will not be migrated"),
        ({}, [], 8, "", "requires 9 replication slots and WAL senders, but only 8 are free"),
        ({"max_wal_senders": 2}, [], 1, "", "but only 0 are free"),
        ({"statement_timeout": "30s"}, [], 1, "", "ALTER ROLE postgres SET statement_timeout = 0"),
    ],
)
def test_each_server_problem_is_reported_separately(
    means: dict[str, Any], slots: list[dict[str, Any]], databases: int, word: str, text: str
) -> None:
    ((accepted_by, reported),) = prerequisites.find_server_blockers({**MEANS, **means}, slots, databases)
    assert accepted_by == word
    assert text in reported


def test_upgrade_slots_are_ignored() -> None:
    assert (
        list(
            prerequisites.find_server_blockers(
                MEANS, [{"name": f"{COPY_NAME}_5"}, {"name": "pg_16462_sync_16400_7"}], 1
            )
        )
        == []
    )


@pytest.mark.parametrize(
    ("changes", "word", "text"),
    [
        ({"objects": 3}, "", "3 large objects"),
        ({"subscriptions": ["feed"]}, "slots", "has subscriptions (feed)"),
        ({"tables": [{**TABLE, "logged": False}]}, "unlogged", "unlogged tables (public.t) that will be empty"),
        ({"tables": [{**TABLE, "computed": True}]}, "", "has a generated column, which is not replicated"),
        ({"tables": [{**TABLE, "key": False, "incomparable": ["j"]}]}, "", "its columns j cannot be compared"),
    ],
)
def test_each_database_problem_is_reported_separately(changes: dict[str, Any], word: str, text: str) -> None:
    ((accepted_by, reported),) = prerequisites.find_database_blockers("shop", {**CONTENTS, **changes})
    assert accepted_by == word
    assert text in reported


def test_keyless_tables_get_a_full_replica_identity() -> None:
    found = {
        "tables": [TABLE, {**TABLE, "name": "a", "key": False}, {**TABLE, "name": "b", "key": False, "logged": False}]
    }
    assert prerequisites.list_replicated_tables(found) == ["public.t", "a"]
    assert prerequisites.find_keyless_tables(found) == {"a": "d"}


# As pg_restore 18.6 lists a dump of 17.12.
LISTED = """;
; Selected TOC Entries:
;
3325; 2606 16407 CONSTRAINT public items items_pkey app
3329; 2606 16431 CONSTRAINT public parts parts_pkey app
3337; 1259 16465 INDEX public idx_a some one
3326; 1259 16418 INDEX public log_n app
3341; 0 0 INDEX ATTACH public parts_2_pkey app
3344; 2620 16458 TRIGGER public items note app
3509; 0 0 COMMENT public TRIGGER note ON items app
3343; 2606 16408 FK CONSTRAINT public items items_order_id_fkey app
3493; 0 16413 ROW SECURITY public log app
3494; 3256 16459 POLICY public log p app
3495; 6104 16470 PUBLICATION - feed postgres
3496; 6104 16471 PUBLICATION - holdfast_upgrade postgres
3497; 6106 16472 PUBLICATION TABLE public holdfast_upgrade items postgres
3498; 0 0 COMMENT - PUBLICATION holdfast_upgrade postgres
3316; 3466 16469 EVENT TRIGGER - et postgres
"""


def test_keys_are_restored_first_and_triggers_last() -> None:
    keys = ["CONSTRAINT public items items_pkey", "INDEX public idx_a"]
    found = schema_dump.group_by_restore_phase(LISTED, keys, COPY_NAME)
    assert [line.partition("; ")[0] for line in found.keys] == ["3325", "3337"]
    assert [line.partition("; ")[0] for line in found.later] == ["3329", "3326", "3341", "3343", "3494", "3495"]
    assert [line.partition("; ")[0] for line in found.last] == ["3344", "3509", "3493", "3316"]


SCHEMA = (
    "-- Dumped\n\\restrict abc\nCREATE TABLE public.t (a integer);\nALTER TABLE ONLY public.t REPLICA IDENTITY {};\n"
)


def test_fingerprint_ignores_the_upgrades_own_objects() -> None:
    before = schema_dump.hash_schema_dump("CREATE TABLE public.t (a integer);\n", COPY_NAME)
    assert (
        schema_dump.hash_schema_dump(SCHEMA.format("FULL") + f"CREATE PUBLICATION {COPY_NAME};\n", COPY_NAME) == before
    )
    assert schema_dump.hash_schema_dump("CREATE TABLE public.t (a bigint);\n", COPY_NAME) != before


@given(st.integers(0, 40), st.integers(1, 64), st.integers(0, 40))
def test_parallelism_fits_the_free_wal_senders(databases: int, jobs: int, free: int) -> None:
    tables = settings.choose_sync_worker_count(databases, jobs, free)
    assert 1 <= tables <= jobs
    assert databases + tables <= max(free, databases + 1)


MEMBER = {
    "name": "node2",
    "postgresql": {
        "parameters": {"ssl": "on", "ssl_ca_file": "/ca.crt", "shared_buffers": "8GB"},
        "authentication": {"replication": {"username": "replicator", "password": "it's", "sslmode": "verify-full"}},
        "pg_hba": [
            "local all postgres peer map=holdfast",
            "hostssl replication replicator 192.0.2.11/32 scram-sha-256 clientcert=verify-full",
            "hostssl all all 192.0.2.0/24 scram-sha-256",
        ],
    },
}
PLAN = {
    "carried": {
        "max_connections": "200",
        "max_worker_processes": "8",
        "max_replication_slots": "10",
        "wal_level": "logical",
    },
    "databases": 12,
    "tables": 2,
}


def test_target_servers_have_replication_capacity_and_leave_memory_for_the_old_server() -> None:
    found = settings.build_server_settings(PLAN, MEMBER, 18)
    assert found["max_connections"] == "200"
    assert found["wal_level"] == "logical"
    assert found["max_logical_replication_workers"] == found["max_active_replication_origins"] == "14"
    assert found["max_worker_processes"] == "15"
    assert settings.build_server_settings({**PLAN, "databases": 5}, MEMBER, 18)["max_worker_processes"] == "8"
    assert found["max_replication_slots"] == "14"
    assert found["ssl_ca_file"] == "/ca.crt"
    assert "shared_buffers" not in found
    assert "max_active_replication_origins" not in settings.build_server_settings(PLAN, MEMBER, 17)


def test_target_server_admits_only_standbys() -> None:
    assert settings.build_hba_rules(MEMBER) == [
        "local all all peer",
        "local replication all peer",
        MEMBER["postgresql"]["pg_hba"][1],  # type: ignore[index]
    ]


def test_standby_conninfo_has_both_ports_and_no_password() -> None:
    reported = settings.build_primary_conninfo(MEMBER, "192.0.2.11", (15432, 5432))
    assert "host='192.0.2.11,192.0.2.11' port='15432,5432'" in reported
    assert "application_name='node2'" in reported
    assert "it" not in reported.partition("user=")[0]


@given(st.text(st.characters(min_codepoint=32, max_codepoint=126)))
def test_any_name_survives_a_connection_string(name: str) -> None:
    psycopg = pytest.importorskip("psycopg")
    assert psycopg.conninfo.conninfo_to_dict(settings.format_conninfo({"dbname": name}))["dbname"] == name


@pytest.mark.parametrize(
    ("row", "options"),
    [
        ({"datlocprovider": "c"}, ["--locale-provider=libc"]),
        ({"datlocprovider": "i", "daticulocale": "de"}, ["--locale-provider=icu", "--icu-locale=de"]),
        ({"datlocprovider": "b", "datlocale": "C.UTF-8"}, ["--locale-provider=builtin", "--builtin-locale=C.UTF-8"]),
        (
            {"datlocprovider": "i", "datlocale": "de", "daticurules": "&a < b"},
            ["--locale-provider=icu", "--icu-locale=de", "--icu-rules=&a < b"],
        ),
    ],
)
def test_templates_keep_their_locale(row: dict[str, str], options: list[str]) -> None:
    found = settings.build_locale_options({"datcollate": "de_DE.UTF-8", "datctype": "C", **row}, "UTF8")
    assert [option for option in found if not option.startswith(("--lc", "--encoding"))] == options
    assert {"--encoding=UTF8", "--lc-collate=de_DE.UTF-8", "--lc-ctype=C"} <= set(found)


def test_logical_upgrade_settings_are_removed_from_patroni() -> None:
    dynamic = {
        "ttl": 20,
        "pause": True,
        "ignore_slots": [{"name": "feed"}, UPGRADE_SLOTS],
        "postgresql": {"parameters": {"wal_level": "logical", "work_mem": "7MB"}},
    }
    member = {"bootstrap": {"dcs": {"postgresql": {"parameters": {"wal_level": "replica"}}}}}
    assert patroni_handover.build_upgraded_dynamic_config(dynamic, member, logical=True) == {
        "ttl": 20,
        "ignore_slots": [{"name": "feed"}],
        "postgresql": {"parameters": {"wal_level": "replica", "work_mem": "7MB"}},
    }
    # The old data still has slots that need it.
    assert (
        patroni_handover.build_upgraded_dynamic_config(dynamic, member)["postgresql"]["parameters"]["wal_level"]
        == "logical"
    )


def test_horizon_must_be_a_number() -> None:
    assert "'4711'::xid8" in queries.build_ddl_detection_query("4711", "-1")
    with pytest.raises(ValueError, match="invalid literal"):
        queries.build_ddl_detection_query("1; DROP", "-1")
