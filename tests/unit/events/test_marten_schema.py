# SPDX-License-Identifier: Apache-2.0
"""Test deriving an event store's structure from the system catalog."""

from __future__ import annotations

import dataclasses

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.events.marten_schema import (
    find_incompatibilities,
    find_missing_columns,
    parse_store_layout,
    require_known_tables,
    serialize_store_layout,
)

UUID, TEXT, BIGINT = "uuid", "character varying", "bigint"


def build_columns(**types):
    return [{"name": name, "type": kind, "required": False, "generated": False} for name, kind in types.items()]


def build_table(name, key, partition_key=None, parent=None, bound=None, **types):
    kind = "p" if partition_key else "r"
    row = {"name": name, "kind": kind, "partition_key": partition_key, "parent": parent, "bound": bound}
    return {**row, "columns": build_columns(**types), "key": list(key)}


def build_store(identity=UUID, tenanted=False, partition_key=None, more=(), sequences=("mt_events_sequence",)):
    tenant = ["tenant_id"] if tenanted else []
    events = {"seq_id": BIGINT, "id": UUID, "stream_id": identity, "version": BIGINT, "data": "jsonb", "type": TEXT}
    events |= {"timestamp": "timestamp with time zone", "tenant_id": TEXT, "is_archived": "boolean"}
    streams = {"id": identity, "type": TEXT, "version": BIGINT, "timestamp": "timestamp with time zone"}
    streams |= {"created": "timestamp with time zone", "tenant_id": TEXT, "is_archived": "boolean"}
    tables = [
        build_table("mt_events", ["seq_id"], partition_key, **events),
        build_table("mt_streams", [*tenant, "id"], partition_key, **streams),
        *more,
    ]
    return {"schema": "events", "tables": tables, "sequences": list(sequences)}


@pytest.mark.parametrize(("kind", "identity"), [(UUID, "guid"), (TEXT, "string"), ("text", "string")])
@pytest.mark.parametrize("tenanted", [False, True])
def test_identity_and_tenancy_are_inferred_from_types_and_keys(kind, identity, tenanted):
    shape = parse_store_layout(build_store(kind, tenanted), "events")
    assert (shape.identity, shape.tenancy) == (identity, "conjoined" if tenanted else "single")
    assert shape.stream_key_columns == (("tenant_id", "id") if tenanted else ("id",))
    assert shape.event_stream_columns == (("tenant_id", "stream_id") if tenanted else ("stream_id",))
    assert [lane.sequence for lane in shape.event_partitions] == ["mt_events_sequence"]


def test_archived_partitions_are_part_of_every_key():
    shape = parse_store_layout(build_store(partition_key="LIST (is_archived)"), "events")
    assert shape.partitions == "archived"
    assert shape.stream_key_columns == ("id", "is_archived")


def build_tenant_store(**suffixes):
    parts = [
        build_table(f"{parent}_{suffix}", [], parent=parent, bound=f"FOR VALUES IN ('{tenant}')")
        for tenant, suffix in suffixes.items()
        for parent in ("mt_events", "mt_streams")
    ]
    names = ["mt_events_sequence", *(f"mt_events_sequence_{suffix}" for suffix in suffixes.values())]
    return build_store(tenanted=True, partition_key="LIST (tenant_id)", more=parts, sequences=names)


def test_each_tenant_partition_has_its_own_sequence():
    shape = parse_store_layout(build_tenant_store(north="t0", O="t1"), "events", {"north": "t0", "O": "t1"})
    assert [(lane.tenant, lane.table, lane.sequence, lane.high_water_mark_name) for lane in shape.event_partitions] == [
        ("north", "mt_events_t0", "mt_events_sequence_t0", "HighWaterMark:north"),
        ("O", "mt_events_t1", "mt_events_sequence_t1", "HighWaterMark:O"),
    ]
    assert serialize_store_layout(shape)["tenants"] == ["north", "O"]


def test_unregistered_tenant_partition_is_rejected():
    with pytest.raises(
        OperationError,
        match=r"mt_events_t0 is the partition for tenant north, but mt_tenant_partitions maps that tenant to t9",
    ):
        parse_store_layout(build_tenant_store(north="t0"), "events", {"north": "t9"})


@pytest.mark.parametrize(
    ("data", "words"),
    [
        ({"schema": None, "tables": [], "sequences": []}, "Schema events does not exist"),
        (
            {"schema": "events", "tables": [], "sequences": []},
            "no mt_events and no mt_streams, so it is not a Marten event store",
        ),
        (build_store("integer"), "have type integer. Expected one of"),
        (build_store(partition_key="HASH (id)"), "in schema events: by HASH"),
        (build_store(sequences=()), "no sequence mt_events_sequence"),
    ],
)
def test_unsupported_store_is_rejected(data, words):
    with pytest.raises(OperationError, match=words.replace("(", r"\(")):
        parse_store_layout(data, "events")


def test_unrelated_mt_events_table_is_rejected():
    data = build_store()
    data["tables"][0]["columns"] = build_columns(id=BIGINT)
    with pytest.raises(OperationError, match="mt_events has no column seq_id, stream_id"):
        parse_store_layout(data, "events")


def test_tables_are_classified_and_unknown_ones_rejected():
    names = [
        "mt_event_tag_sku",
        "mt_dcb_tag_version",
        "mt_streams_identity",
        "mt_event_progression",
        "mt_doc_order",
        "mt_hilo",
        "mt_news",
    ]
    more = [build_table(name, ["id"], id=UUID) for name in names]
    shape = parse_store_layout(build_store(more=more), "events")
    assert [item.name for item in shape.auxiliary] == ["mt_dcb_tag_version", "mt_event_tag_sku", "mt_streams_identity"]
    assert [item.name for item in shape.daemon] == ["mt_event_progression"]
    assert [item.name for item in shape.documents] == ["mt_doc_order"]
    with pytest.raises(OperationError, match="unrecognized tables: mt_news"):
        require_known_tables(shape, [])
    assert [item.name for item in require_known_tables(shape, ["mt_news"])] == ["mt_news"]
    with pytest.raises(OperationError, match="Remove mt_old from the extra_tables option"):
        require_known_tables(shape, ["mt_news", "mt_old"])


def test_generated_columns_are_omitted():
    data = build_store()
    data["tables"][0]["columns"].append({"name": "made", "type": TEXT, "required": False, "generated": True})
    assert "made" not in parse_store_layout(data, "events").events.names


def test_incompatible_identity_tenancy_or_partitioning_is_reported():
    guid, string = (
        parse_store_layout(build_store(), "events"),
        parse_store_layout(build_store(TEXT, tenanted=True), "events"),
    )
    assert find_incompatibilities(serialize_store_layout(guid), guid) == []
    assert find_incompatibilities(serialize_store_layout(guid), string) == [
        "identity: the archive has UUIDs (StreamIdentity.AsGuid), but the store has strings (StreamIdentity.AsString)",
        "tenancy: the archive has single-tenant events, but the store has conjoined tenancy",
    ]
    apart = parse_store_layout(build_store(partition_key="LIST (is_archived)"), "events")
    assert find_incompatibilities(serialize_store_layout(guid), apart) == [
        "partitions: the archive has no partitions, but the store has a partition for archived streams"
    ]


def test_tenants_without_a_partition_are_reported():
    both = parse_store_layout(build_tenant_store(north="t0", south="t1"), "events", {"north": "t0", "south": "t1"})
    one = parse_store_layout(build_tenant_store(north="t0"), "events", {"north": "t0"})
    assert find_incompatibilities(serialize_store_layout(one), both) == []
    assert find_incompatibilities(serialize_store_layout(both), one) == [
        "the store has no partition for south (add these tenants in the application first)"
    ]


def test_missing_and_required_columns_are_reported():
    events = parse_store_layout(build_store(), "events").events
    strict = dataclasses.replace(
        events, columns=tuple(dataclasses.replace(item, required=item.name == "version") for item in events.columns)
    )
    assert find_missing_columns(["seq_id", "version"], strict) == []
    assert find_missing_columns(["id", "snapshot"], parse_store_layout(build_store(), "events").streams) == []
    assert find_missing_columns(["seq_id", "bdata"], strict) == [
        "mt_events is missing column bdata",
        "mt_events requires column version, which is not in the archive",
    ]
