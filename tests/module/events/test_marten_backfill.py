# SPDX-License-Identifier: Apache-2.0
"""Imports backfill tags, natural keys and extra tables, also after a killed run."""

from __future__ import annotations

import itertools
import re

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import Connection
from support.servers.event_stores import OWN_EVENT, PROGRESS, create_source_and_target, find_middle_time

NEWS = "CREATE TABLE events.mt_news (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body json);"
SOME_NEWS = "INSERT INTO events.mt_news (body) VALUES ('[1]'), (NULL);"
NATURAL_KEYS = (
    "CREATE TABLE events.mt_natural_key_order "
    "(natural_key_value text PRIMARY KEY, stream_id uuid REFERENCES events.mt_streams, is_archived bool);"
)
SOME_KEYS = "INSERT INTO events.mt_natural_key_order SELECT 'key-' || id, id, is_archived FROM events.mt_streams WHERE version > 0;"
_LASTING = re.compile(r'COMMIT|SELECT setval|(COPY|INSERT INTO|UPDATE) "events"')


def is_killed(store, monkeypatch, writes, **options):
    """Run an import that dies as soon as so many of its writes last; return whether it came that far."""
    in_transaction, lasting = set(), []
    execute, copy_from = Connection.execute, Connection.copy_from

    def dying(session, text, answer):
        if text.startswith("BEGIN"):
            in_transaction.add(session)
        if text.startswith("COMMIT"):
            in_transaction.discard(session)
        if session not in in_transaction and _LASTING.match(text):
            lasting.append(text)
            if len(lasting) == writes:
                raise InterruptedError
        return answer

    with monkeypatch.context() as patch:
        patch.setattr(Connection, "execute", lambda self, sql, *values: dying(self, sql, execute(self, sql, *values)))
        patch.setattr(
            Connection, "copy_from", lambda self, into, *rest: dying(self, f"COPY {into}", copy_from(self, into, *rest))
        )
        try:
            store.load("target", **options)
        except InterruptedError:
            return True
    return False


def read_state(server):
    """Return all that an import writes, but for the time at which it wrote the progress."""
    progress = server.query("target", "SELECT name, last_seq_id FROM events.mt_event_progression ORDER BY 1")
    return {**server.tables("target", PROGRESS), PROGRESS: progress, **server.sequences("target")}


@pytest.mark.parametrize("way", ["empty", "living", "append"])
def test_import_killed_after_any_write_is_completed_by_the_next_run(server, store, monkeypatch, way):
    create_source_and_target(server, "tagged", NEWS + NATURAL_KEYS, SOME_NEWS + SOME_KEYS)
    options = {"mode": "append" if way == "append" else "preserve", "parallel": 1, "batch": 50}
    if way == "living":
        store.export("source", "first", until=find_middle_time(server, "source"), extra_tables=("mt_news",))
        store.load("target", "first")
        server.run("target", "UPDATE events.mt_dcb_tag_version SET version = 0; DELETE FROM events.mt_news")
        server.run("source", "UPDATE events.mt_streams SET type = 'renamed' WHERE version > 0")
    store.export("source", extra_tables=("mt_news",), part=50, documents=way != "living")
    server.copy("target", "begun")
    store.load("target", **options)
    whole = read_state(server)
    assert whole["events.mt_news"] == server.tables("source")["events.mt_news"]
    for writes in itertools.count(1):
        server.copy("begun", "target")
        if not is_killed(store, monkeypatch, writes, **options):
            break
        left = read_state(server)
        assert store.load("target", **options).changed == (left != whole), writes
        assert read_state(server) == whole, writes
    assert writes > 3
    assert not store.load("target", **options).changed


def test_check_mode_reports_the_work_left_by_a_killed_run(server, store):
    create_source_and_target(server, "tagged")
    store.export("source", documents=False)
    store.load("target")
    server.run("target", "DELETE FROM events.mt_event_tag_sku; DELETE FROM events.mt_event_progression")
    before = server.tables("target")
    planned = store.load("target", check=True)
    assert server.tables("target") == before
    assert (planned.changed, planned.completed) == (True, ["mt_event_tag_sku", "HighWaterMark"])
    assert store.load("target") == planned


def test_second_run_preserves_later_application_changes(server, store):
    create_source_and_target(server, "tagged", NATURAL_KEYS, SOME_KEYS)
    store.export("source")
    store.load("target")
    server.run(
        "target",
        "UPDATE events.mt_streams SET is_archived = true; UPDATE events.mt_events SET is_archived = true;"
        "UPDATE events.mt_natural_key_order SET natural_key_value = 'new-' || stream_id;"
        "UPDATE events.mt_dcb_tag_version SET version = version + 1",
    )
    before = server.tables("target")
    assert not store.load("target").changed
    assert server.tables("target") == before


def test_skipped_stream_gets_no_tags_or_keys(server, store):
    create_source_and_target(server, "tagged", NATURAL_KEYS, SOME_KEYS)
    store.export("source")
    store.load("target")
    server.run(
        "target",
        "UPDATE events.mt_events SET id = gen_random_uuid() WHERE version = 1;"
        "DELETE FROM events.mt_event_tag_sku; DELETE FROM events.mt_natural_key_order",
    )
    before = server.tables("target")
    assert not store.load("target", on_conflict="skip").changed
    assert server.tables("target") == before


@pytest.mark.parametrize("mode", ["preserve", "append"])
def test_extra_table_is_backfilled_or_rejected(server, store, mode):
    create_source_and_target(server, "guid", NEWS, SOME_NEWS)
    store.export("source", extra_tables=("mt_news",))
    server.run("target", OWN_EVENT.format(number=500) + "INSERT INTO events.mt_news (body) VALUES ('[2]')")
    before = server.tables("target")
    with pytest.raises(
        OperationError, match="table mt_news: the store has rows with the same keys but different values"
    ):
        store.load("target", mode=mode)
    assert server.tables("target") == before
    assert store.load("target", mode=mode, on_conflict="skip").conflicts[0].startswith("mt_news: ")
    assert server.tables("target")["events.mt_news"] == before["events.mt_news"]
    server.run("target", "UPDATE events.mt_news SET body = '[1]'")
    assert store.load("target", mode=mode).changed
    assert server.tables("target")["events.mt_news"] == server.tables("source")["events.mt_news"]
    assert not store.load("target", mode=mode).changed


def test_extra_table_with_seq_id_is_rejected_in_append_mode(server, store):
    create_source_and_target(
        server, "guid", "CREATE TABLE events.mt_notes (seq_id bigint);", "INSERT INTO events.mt_notes VALUES (5)"
    )
    store.export("source", extra_tables=("mt_notes",))
    with pytest.raises(OperationError, match="table mt_notes: its seq_id column"):
        store.load("target", mode="append")
    assert server.query("target", "SELECT count(*) FROM events.mt_events") == [(0,)]
