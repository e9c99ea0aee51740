# SPDX-License-Identifier: Apache-2.0
"""What the scripts of an undo include and leave out. tests/module/backup/test_changes.py runs such scripts."""

from __future__ import annotations

from dataclasses import replace

from ansible_collections.holdfast.persistence.plugins.module_utils.backup.changes.undo_sql import (
    RestoredTable,
    TableDefinition,
    build_insert_sql,
    build_update_sql,
)

COLUMNS = {"id": "integer", "price": "integer", "total": "integer"}
ORDERS = TableDefinition(16385, "public.orders", "shop", True, COLUMNS, ["id"], ["total"], ["id"], {"id": 7}, [])


def restore(action: str, live: TableDefinition | None = ORDERS) -> list[RestoredTable]:
    return [RestoredTable(ORDERS, live, "copy.orders", frozenset({action}))]


def test_deleted_rows_are_inserted_and_updated_rows_are_overwritten() -> None:
    assert (build_update_sql(restore("DELETE")), build_insert_sql(restore("UPDATE"))) == ("", "")
    assert 'INSERT INTO "public"."orders" ("id", "price") OVERRIDING' in build_insert_sql(restore("DELETE"))
    assert 'SET "price" = old."price" FROM' in build_update_sql(restore("UPDATE"))


def test_column_is_cast_to_the_type_that_it_has_now() -> None:
    live = replace(ORDERS, columns=COLUMNS | {"price": "numeric"})
    assert 'SELECT old."id", old."price"::numeric FROM' in build_insert_sql(restore("DELETE", live))


def test_rows_are_not_overwritten_without_a_key_in_both_tables() -> None:
    live = replace(ORDERS, columns=COLUMNS | {"uuid": "uuid"}, key=["uuid"])
    assert build_update_sql(restore("UPDATE", live)) == ""


def test_dropped_partition_is_attached_after_its_indexes_and_before_its_foreign_keys() -> None:
    create, attach = "CREATE TABLE orders ();", "ALTER TABLE ONLY parent ATTACH PARTITION orders DEFAULT;"
    index, reference = "CREATE INDEX ON orders (id);", "ALTER TABLE orders\n    ADD CONSTRAINT one FOREIGN KEY (id)"
    script = build_insert_sql(
        restore("DROP TABLE", None), before=f"{create}\n{attach}\n", after=f"{index}\n{reference};"
    )
    positions = [script.index(text) for text in (create, "INSERT INTO", "greatest(7,", index, attach, reference)]
    assert positions == sorted(positions)
