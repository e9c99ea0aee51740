# SPDX-License-Identifier: Apache-2.0
"""SQL for exporting and importing Marten stores."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.events import (
    database,
    foreign_keys,
    import_target,
    marten,
    ranges,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.events.marten_schema import (
    Column,
    EventPartition,
    StoreLayout,
    Table,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.events.ranges import EventFilter, SequenceRange


def build_table(name, *columns, key=()):
    return Table(name, tuple(Column(column, "text") for column in columns), key)


SHAPE = StoreLayout(
    schema="events",
    identity="guid",
    tenancy="conjoined",
    partitions="tenants",
    events=build_table(
        "mt_events", "seq_id", "id", "stream_id", "version", "data", "type", "timestamp", "tenant_id", "is_archived"
    ),
    streams=build_table("mt_streams", "tenant_id", "id", "type", "version", "timestamp", "created", "is_archived"),
    event_partitions=(
        EventPartition("north", "mt_events_t0", "mt_events_sequence_t0"),
        EventPartition("south", "mt_events_t1", "mt_events_sequence_t1"),
    ),
    auxiliary=(build_table("mt_dcb_tag_version", "tag_table"), build_table("mt_event_tag_sku", "value", "seq_id")),
    daemon=(build_table("mt_event_progression", "name", "last_seq_id"),),
    documents=(build_table("mt_doc_order", "id"),),
)


def plan_tasks(chosen, *, documents=True):
    planned = [SequenceRange(number, 1, 9) for number in range(len(marten.select_partitions(SHAPE, chosen)))]
    return marten.plan_export_tasks(SHAPE, chosen, planned, documents=documents, extra_tables=[])


def test_only_a_full_export_includes_documents():
    whole = [task.file for task in plan_tasks(EventFilter())]
    assert whole == [
        "events-000001", "events-000002", "streams", "side-mt_dcb_tag_version", "side-mt_event_tag_sku",
        "daemon-mt_event_progression", "documents-mt_doc_order",
    ]  # fmt: skip
    assert [task.role for task in plan_tasks(EventFilter(), documents=False)] == [
        "events",
        "events",
        "streams",
        "side",
        "side",
    ]
    assert [task.role for task in plan_tasks(EventFilter(tenants=("south",)))] == ["events", "streams", "side", "side"]
    assert [task.role for task in plan_tasks(EventFilter(since="2026-01-01T00:00:00Z"))] == [
        "events",
        "events",
        "streams",
        "cuts",
        "side",
        "side",
    ]


def test_every_query_names_its_columns_and_its_table():
    for task in [
        *plan_tasks(EventFilter()),
        *plan_tasks(ranges.parse_event_filter(since="2026-01-01T00:00:00Z", types=["a"])),
    ]:
        assert "*" not in task.query.replace("count(*)", "")
        assert '"events".' in task.query
        # psql takes a query of \\copy on one line.
        assert database._collapse_to_one_line(task.query) == task.query


def test_events_of_a_tenant_come_from_its_own_partition_and_sequence():
    (events, *_rest) = plan_tasks(EventFilter(tenants=("south",)))
    assert (events.tenant, '"mt_events_t1"' in events.query, "tenant_id IN" in events.query) == ("south", True, False)
    assert '"mt_events_sequence_t1"' in marten.build_sequence_value_query(SHAPE, SHAPE.event_partitions[1])


def test_value_with_a_line_break_is_rejected():
    with pytest.raises(OperationError, match="must not contain a line break"):
        database._collapse_to_one_line("SELECT 1 FROM t WHERE tenant_id IN ('a\nb')")


def test_sequences_and_high_water_marks_never_decrease():
    lane = SHAPE.event_partitions[0]
    assert "greatest(86," in marten.build_sequence_update(SHAPE, lane, 86)
    assert "WHERE p.last_seq_id < excluded.last_seq_id" in marten.build_high_water_update(
        SHAPE, EventPartition("north", "t", "s"), 86
    )
    assert "'HighWaterMark:north'" in marten.build_high_water_update(SHAPE, EventPartition("north", "t", "s"), 86)


COLUMNS = {"mt_events": SHAPE.events.names, "mt_streams": SHAPE.streams.names, "mt_event_tag_sku": ("value", "seq_id")}


def test_sequence_numbers_are_allocated_per_tenant_only_in_append_mode():
    kept = " ".join(marten.build_batch_inserts(SHAPE, 1, 10, False, COLUMNS))
    drawn = " ".join(marten.build_batch_inserts(SHAPE, 1, 10, True, COLUMNS))
    assert "nextval" not in kept
    assert drawn.count("nextval") == 2
    assert 'SELECT t."value", t."seq_id" FROM' in kept
    assert 'SELECT t."value", e.seq_id FROM' in drawn
    assert "t.seq_id = f.seq_id" in drawn


def test_sequence_numbers_are_allocated_in_archive_order():
    """No table holds a batch a second time: wide rows cost as much to copy as to write."""
    (written,) = (text for text in marten.build_batch_inserts(SHAPE, 1, 10, True, COLUMNS) if "nextval" in text)
    assert written.startswith('INSERT INTO "events"."mt_events"')
    assert written.endswith("WHERE place BETWEEN 1 AND 10 ORDER BY place) f")


def test_row_checks_are_disabled_only_for_the_event_insert():
    statements = marten.build_batch_inserts(SHAPE, 1, 10, True, COLUMNS, checks_in_bulk=True)
    (written,) = (number for number, text in enumerate(statements) if "nextval" in text)
    assert statements[written - 1 : written + 2 : 2] == [
        foreign_keys.build_bulk_fk_check_sql(SHAPE, "touched"),
        foreign_keys.ENABLE_ROW_CHECKS,
    ]
    plain = marten.build_batch_inserts(SHAPE, 1, 10, True, COLUMNS)
    assert [text for text in statements if "session_replication_role" not in text] == plain


def test_time_range_is_read_by_sequence_number():
    """Times have no index in Marten's store, numbers do: what goes with the events of a range is looked for among theirs."""
    chosen = ranges.parse_event_filter(since="2026-01-01T00:00:00Z")
    planned = [SequenceRange(0, 5, 9), SequenceRange(1, 3, 7)]
    found = marten.plan_export_tasks(SHAPE, chosen, planned, documents=False, extra_tables=[])
    for role in ("streams", "cuts"):
        assert "e.seq_id BETWEEN 3 AND 9" in next(task.query for task in found if task.role == role)
    (tags,) = (task.query for task in found if task.table == "mt_event_tag_sku")
    assert "e.seq_id BETWEEN 3 AND 9" in tags
    nothing = marten.plan_export_tasks(SHAPE, chosen, [], documents=False, extra_tables=[])
    assert "WHERE false AND" in next(task.query for task in nothing if task.role == "streams")


@pytest.mark.parametrize("name", ["inserted", "streams"])
def test_result_with_writes_is_changed(name):
    assert not import_target.MartenImportResult().changed
    assert import_target.MartenImportResult(**{name: 1}).changed
    assert import_target.MartenImportResult(documents="carried").changed
