# SPDX-License-Identifier: Apache-2.0
"""Marten exports and imports: conflicts, concurrency, and recovery from killed runs."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import os
import signal
import subprocess
import threading
import time
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.events import export, foreign_keys, marten_import
from ansible_collections.holdfast.persistence.plugins.module_utils.events.export import (
    ArchiveDestination,
    ExportOptions,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.events.import_target import MartenImportOptions
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import SqlClient
from support.servers.event_stores import NEW, PROGRESS, find_middle_time, strip_rows
from support.servers.run_module import fail_module, start


@pytest.mark.parametrize("shape", ["guid", "tagged", "archived", "tenants", "source"])
def test_two_time_ranges_restore_all_events_and_the_second_requires_the_first(server, store, shape):
    server.make("source", f"{NEW}/{shape}")
    server.make("target", f"{NEW}/{shape}", rows=False)
    moment = find_middle_time(server, "source")
    first, second = store.export("source", "first", until=moment), store.export("source", "second", since=moment)
    assert first.archive.cut == 0
    assert second.archive.cut > 0
    assert first.archive.totals["events"] + second.archive.totals["events"] == len(store.events("source"))
    with pytest.raises(OperationError, match="is missing the first events of"):
        store.load("target", "second")
    store.load("target", "first")
    done = store.load("target", "second")
    assert (done.inserted, done.conflicts) == (second.archive.totals["events"], [])
    assert store.events("target") == store.events("source")
    for table in ("mt_streams", "mt_event_tag_sku", "mt_event_tag_customer", "mt_streams_identity"):
        key = f"events.{table}"
        everything = server.tables("source")
        if key in everything:
            assert server.tables("target")[key] == everything[key]
    assert store.load("target", "first").inserted == store.load("target", "second").inserted == 0


def test_partial_stream_is_rejected_or_skipped(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    moment = find_middle_time(server, "source")
    store.export("source", "first", until=moment)
    second = store.export("source", "second", since=moment)
    store.load("target", "first")
    stream = server.query(
        "source",
        f"SELECT stream_id FROM events.mt_events WHERE timestamp >= '{moment}' AND stream_id IN "
        f"(SELECT stream_id FROM events.mt_events WHERE timestamp < '{moment}') LIMIT 1",
    )[0][0]
    server.run(
        "target",
        f"DELETE FROM events.mt_events WHERE stream_id = '{stream}'; DELETE FROM events.mt_streams WHERE id = '{stream}'",
    )
    before = server.tables("target")
    with pytest.raises(
        OperationError, match=f"missing from both the archive and the store. Affected streams: {stream}"
    ):
        store.load("target", "second")
    assert server.tables("target") == before
    done = store.load("target", "second", on_conflict="skip")
    assert [text.split(":")[0] for text in done.conflicts] == [str(stream)]
    assert done.inserted < second.archive.totals["events"]
    assert server.query("target", f"SELECT count(*) FROM events.mt_events WHERE stream_id = '{stream}'") == [(0,)]


@pytest.mark.parametrize("shape", ["guid", "tagged", "metadata", "tenants", "archived"])
def test_append_to_a_live_store_renumbers_events_in_order(server, store, shape):
    server.make("source", f"{NEW}/{shape}")
    server.make("target", f"{NEW}/{shape}", rows=False)
    # The store has had numbers that are gone: what is appended goes above them.
    for name in server.sequences("target"):
        server.run("target", f"SELECT setval('events.{name}', 500)")
    store.export("source")
    done = store.load("target", mode="append")
    order = "SELECT id, tenant_id FROM events.mt_events WHERE type <> 'tombstone' ORDER BY tenant_id, seq_id"
    assert server.query("target", order) == server.query("source", order)
    assert server.query("target", "SELECT min(seq_id) FROM events.mt_events") == [(501,)]
    kept = [row for row in store.events("source") if row[4] != "tombstone"]
    assert store.events("target") == kept
    assert done.inserted == len(kept)
    again = store.load("target", mode="append")
    assert (again.inserted, again.changed) == (0, False)
    if shape == "tagged":
        tags = "SELECT t.value::text, e.id FROM events.mt_event_tag_sku t JOIN events.mt_events e USING (seq_id) ORDER BY 1, 2"
        assert server.query("target", tags) == server.query("source", tags)
        assert len(server.query("target", tags)) > 0


def test_version_conflict_is_rejected_or_skipped(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid")
    store.export("source")
    # An application has gone on in both: the stores have parted.
    server.run("target", "UPDATE events.mt_events SET id = gen_random_uuid() WHERE seq_id = 5")
    before = server.tables("target")
    with pytest.raises(
        OperationError, match=r"the store has a different event with the same version\. Affected streams"
    ):
        store.load("target")
    done = store.load("target", on_conflict="skip")
    assert len(done.conflicts) == 1
    assert server.tables("target") == before


def test_sequence_number_collision_is_rejected_with_a_remedy(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    store.export("source")
    server.run(
        "target",
        "INSERT INTO events.mt_streams (id, version) VALUES ('00000000-0000-0000-0000-000000000001', 1);"
        "INSERT INTO events.mt_events (seq_id, id, stream_id, version, data, type, timestamp) VALUES "
        "(7, gen_random_uuid(), '00000000-0000-0000-0000-000000000001', 1, '{}', 'x', now());",
    )
    with pytest.raises(OperationError, match=r"Sequence numbers in archive a are already in use \(7\).*mode=append"):
        store.load("target")
    assert store.load("target", mode="append").inserted == 86


@pytest.mark.parametrize(
    ("archived", "other", "words"),
    [
        ("guid", "string", "identity: the archive has UUIDs"),
        ("guid", "conjoined", "tenancy: the archive has single-tenant events"),
        ("guid", "archived", "partitions: the archive has no partitions"),
        ("conjoined", "source", "is missing column correlation_id"),
        ("tagged", "guid", "table mt_event_tag_customer is missing"),
    ],
)
def test_incompatible_layout_is_rejected(server, store, archived, other, words):
    server.make("source", f"{NEW}/{archived}")
    server.make("target", f"{NEW}/{other}", rows=False)
    store.export("source")
    before = server.tables("target")
    with pytest.raises(OperationError, match=words):
        store.load("target")
    assert server.tables("target") == before


def test_active_daemons_and_writers_are_reported_and_block_the_import(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    store.export("source")
    with server.connect("target") as daemon:
        daemon.execute("SET application_name = 'orders-daemon'")
        daemon.execute("SELECT pg_advisory_lock(822875848)")
        with pytest.raises(OperationError, match=r"daemon appears to be active.*orders-daemon.*lock 822875848"):
            store.load("target")
        assert store.load("target", accept_locks=(822875848,), check=True).inserted == 86
    with server.connect("target") as writer:
        writer.execute("SET application_name = 'orders'")
        writer.execute("BEGIN")
        writer.execute("INSERT INTO events.mt_streams (id, version) VALUES (gen_random_uuid(), 0)")
        with pytest.raises(OperationError, match=r"An application is writing events: process \d+ \(postgres, orders"):
            store.load("target")
        writer.execute("ROLLBACK")
    server.run("target", "INSERT INTO events.mt_event_progression (name, last_seq_id) VALUES ('Order:All', 40)")
    with pytest.raises(OperationError, match=r"recorded projection progress \(Order:All at 40\)"):
        store.load("target")
    assert server.query("target", "SELECT count(*) FROM events.mt_events") == [(0,)]


def test_sequence_numbers_that_overflow_32_bits_are_rejected(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    server.run("source", "UPDATE events.mt_events SET seq_id = seq_id + 3000000000")
    server.run(
        "target", "CREATE FUNCTION events.mt_quick_append_events() RETURNS int[] LANGUAGE sql AS $$ SELECT ARRAY[1] $$"
    )
    store.export("source")
    with pytest.raises(OperationError, match="is limited to 32 bits"):
        store.load("target")
    assert store.load("target", mode="append").inserted == 86


@pytest.mark.parametrize(
    ("shape", "possible"), [("guid", True), ("conjoined", True), ("archived", True), ("tenants", False)]
)
def test_bulk_foreign_key_check_is_used_only_when_safe(server, store, shape, possible):
    """A store with a partition for each tenant has no foreign key. Whatever else an insert sets off has to happen."""
    server.make("target", f"{NEW}/{shape}")
    with store.locate("target").connect() as session:
        query = foreign_keys.build_can_skip_fk_query(export.read_store_layout(session, "events"))
        assert session.fetch_value(query) is possible
        session.execute("CREATE FUNCTION public.told() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
        session.execute(
            "CREATE TRIGGER told AFTER INSERT ON events.mt_events FOR EACH ROW EXECUTE FUNCTION public.told()"
        )
        assert session.fetch_value(query) is False


@pytest.mark.parametrize("mode", ["preserve", "append"])
def test_application_trigger_runs_for_every_event(server, store, mode):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    server.run(
        "target",
        "CREATE TABLE public.told (id uuid); CREATE FUNCTION public.tell() RETURNS trigger LANGUAGE plpgsql AS "
        "'BEGIN INSERT INTO public.told VALUES (new.id); RETURN NULL; END';"
        "CREATE TRIGGER tell AFTER INSERT ON events.mt_events FOR EACH ROW EXECUTE FUNCTION public.tell()",
    )
    store.export("source")
    store.load("target", mode=mode)
    assert server.query("target", "SELECT count(*) FROM public.told JOIN events.mt_events USING (id)") == [(86,)]


def test_orphaned_event_is_rejected(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    server.run("source", "ALTER TABLE events.mt_events DROP CONSTRAINT fkey_mt_events_stream_id")
    ((stream,),) = server.query("source", "SELECT stream_id FROM events.mt_events ORDER BY seq_id LIMIT 1")
    server.run("source", f"DELETE FROM events.mt_streams WHERE id = '{stream}'")
    store.export("source")
    with pytest.raises(
        OperationError, match=f"events for stream {stream}, which is in neither the archive nor the store"
    ):
        store.load("target")
    # Streams have come, so the store is no longer empty: now PostgreSQL names the key.
    with pytest.raises(OperationError, match=rf"fkey_mt_events_stream_id.*\({stream}\) is not present"):
        store.load("target")
    assert server.query("target", "SELECT count(*) FROM events.mt_events") == [(0,)]


def test_keys_are_dropped_and_rebuilt_in_one_transaction(server, store):
    server.make("source", f"{NEW}/tagged")
    server.make("target", f"{NEW}/tagged", rows=False)
    store.export("source")
    keys = (
        "SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'events'::regnamespace UNION "
        "SELECT indexname, indexdef FROM pg_indexes WHERE schemaname = 'events' ORDER BY 1, 2"
    )
    before = server.query("target", keys)
    store.load("target", rebuild_keys=True)
    assert server.query("target", keys) == before
    assert server.tables("target") == server.tables("source")
    with pytest.raises(OperationError, match="rebuild_keys requires an empty store"):
        store.load("target", rebuild_keys=True)


def test_only_the_owner_rebuilds_keys(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    server.run("target", "DROP ROLE IF EXISTS importer")
    server.run(
        "target",
        "CREATE ROLE importer LOGIN; GRANT USAGE ON SCHEMA events TO importer; GRANT ALL ON ALL TABLES IN SCHEMA events TO importer",
    )
    server.run("target", "GRANT ALL ON ALL SEQUENCES IN SCHEMA events TO importer")
    store.export("source")
    found, path = export.load_archive(str(store.directory), export.require_archive_label(str(store.directory), "a"))
    importer = dataclasses.replace(store.locate("target"), client=SqlClient("127.0.0.1", server.port, "importer"))
    with pytest.raises(OperationError, match="rebuild_keys requires the importing user to own the tables"):
        marten_import.import_archive(importer, found, path, MartenImportOptions("events", rebuild_keys=True))
    # What facts of Marten demand of an import's role is enough for all else.
    assert marten_import.import_archive(importer, found, path, MartenImportOptions("events")).inserted == 86
    assert server.tables("target") == server.tables("source")
    server.drop("target")
    server.run("postgres", "DROP ROLE importer")


def test_unknown_tables_are_rejected_unless_listed(server, store):
    for name, rows in (("source", True), ("target", False)):
        server.make(name, f"{NEW}/guid", rows=rows)
        server.run(name, "CREATE TABLE events.mt_news (id int PRIMARY KEY, body text)")
    server.run("source", r"INSERT INTO events.mt_news VALUES (1, E'a\tb\nc\\d')")
    with pytest.raises(OperationError, match="unrecognized tables: mt_news"):
        store.export("source")
    store.export("source", extra_tables=("mt_news",))
    store.load("target")
    assert server.tables("target") == server.tables("source")


def test_unknown_columns_are_copied_or_rejected(server, store):
    for name, rows in (("source", True), ("target", False)):
        server.make(name, f"{NEW}/guid", rows=rows)
    server.run("source", "ALTER TABLE events.mt_events ADD COLUMN \"Odd name\" text DEFAULT 'x'")
    store.export("source")
    with pytest.raises(OperationError, match="mt_events is missing column Odd name"):
        store.load("target")
    server.run("target", 'ALTER TABLE events.mt_events ADD COLUMN "Odd name" text')
    store.load("target")
    assert server.tables("target") == server.tables("source")


@pytest.mark.parametrize("shape", ["tagged", "archived", "tenants", "source"])
def test_json_lines_round_trip(server, store, shape):
    server.make("source", f"{NEW}/{shape}")
    server.make("target", f"{NEW}/{shape}", rows=False)
    awkward = json.dumps({"text": 'a\nb\\ "c" \u0001', "nothing": None})
    for number, value in enumerate(("null", '"text"', awkward, '{"exact": 0.10000000000000000000010}'), 1):
        server.query("source", f"UPDATE events.mt_events SET data = $json${value}$json$ WHERE seq_id = {number}")
    store.export("source", format="jsonl")
    store.load("target")
    assert server.tables("target") == server.tables("source")
    assert not store.load("target").changed


def test_json_lines_of_time_ranges_are_readable_and_imported_in_order(server, store):
    server.make("source", f"{NEW}/tagged")
    server.make("target", f"{NEW}/tagged", rows=False)
    made = store.export("source", format="jsonl")
    text = subprocess.run(
        ["zstd", "-dc", Path(made.path) / "events-000001.jsonl.zst"], capture_output=True, check=True
    ).stdout.decode()
    lines = [json.loads(line) for line in text.splitlines()]
    assert [line["seq_id"] for line in lines] == [
        row[0] for row in server.query("source", "SELECT seq_id FROM events.mt_events ORDER BY 1")
    ]
    assert [line["data"] for line in lines] == [
        row[0] for row in server.query("source", "SELECT data FROM events.mt_events ORDER BY seq_id")
    ]
    moment = find_middle_time(server, "source")
    store.export("source", "first", format="jsonl", until=moment)
    store.export("source", "second", format="jsonl", since=moment)
    with pytest.raises(OperationError, match="is missing the first events of"):
        store.load("target", "second")
    store.load("target", "first")
    store.load("target", "second")
    assert store.events("target") == store.events("source")


def test_single_tenant_round_trips(server, store):
    for shape in ("conjoined", "tenants"):
        server.make("source", f"{NEW}/{shape}")
        server.make("target", f"{NEW}/{shape}", rows=False)
        store.export("source", shape, tenants=["süd"])
        store.load("target", shape)
        of_tenant = "SELECT * FROM events.mt_events WHERE tenant_id = 'süd' ORDER BY seq_id"
        assert server.query("target", of_tenant) == server.query("source", of_tenant)
        assert server.query("target", "SELECT DISTINCT tenant_id FROM events.mt_events") == [("süd",)]
        with pytest.raises(OperationError, match=r"Unknown tenant nobody\. Available tenants: Tenant-3, north, süd"):
            store.export("source", f"{shape}-2", tenants=["nobody"])


def add_events(server, name, events):
    """Give a store many events: each stream of ten."""
    server.run(
        name,
        f"INSERT INTO events.mt_streams (id, version) SELECT md5(n::text)::uuid, 10 FROM generate_series(1, {events} / 10) n;"
        "INSERT INTO events.mt_events (seq_id, id, stream_id, version, data, type, timestamp) "
        "SELECT 1000 + n, md5('e' || n)::uuid, md5((n / 10 + 1)::text)::uuid, n % 10 + 1, jsonb_build_object('n', n), 'grown', "
        f"'2027-01-01'::timestamptz + n * interval '1 s' FROM generate_series(0, {events} - 1) n;"
        f"SELECT setval('events.mt_events_sequence', 1000 + {events})",
    )


def test_export_uses_one_worker_on_a_busy_primary(server, store):
    server.make("source", f"{NEW}/guid")
    with store.locate("source").connect(export.APPLICATION_NAME) as holder, server.connect("postgres"):
        assert export.choose_worker_count(holder) == 2
        with server.connect("source"):
            assert export.choose_worker_count(holder) == 1


def test_killed_export_resumes_and_exports_changed_data_again(server, store):
    server.make("source", f"{NEW}/guid")
    add_events(server, "source", 20_000)
    order = ExportOptions("a", "events", part=1_000)
    arguments = server.arguments("source", store.directory, "a", rate=150_000)
    process = start("event_store_export", arguments)
    state = None
    deadline = time.monotonic() + 60
    while not state and time.monotonic() < deadline:
        state = next(iter(Path(store.directory).glob("events/*.partial/state.json")), None)
    process.send_signal(signal.SIGKILL)
    process.wait()
    # The module's parts are large: what follows continues from parts of a size of its own.
    plain = ArchiveDestination(str(store.directory))
    with pytest.raises(RuntimeError), dying(after=8):
        export.export_store(store.locate("source"), plain, order)
    server.run(
        "source",
        "UPDATE events.mt_events SET data = '{}' WHERE seq_id = 1000; DELETE FROM events.mt_events WHERE seq_id = 2500",
    )
    made = export.export_store(store.locate("source"), plain, order)
    assert made.resumed == 6
    server.make("target", f"{NEW}/guid", rows=False)
    server.run("target", "ALTER TABLE events.mt_events ALTER COLUMN timestamp SET DEFAULT now()")
    store.load("target")
    assert server.tables("target", PROGRESS) == server.tables("source", PROGRESS)
    assert list(Path(store.directory).glob("events/*.partial")) == []


@contextlib.contextmanager
def dying(after):
    """Have an export die when it has written some files."""
    original = export.compression.write_compressed_file
    written = []

    def compress(*arguments):
        if len(written) >= after:
            raise RuntimeError("killed")
        written.append(arguments[0])
        return original(*arguments)

    export.compression.write_compressed_file = compress
    try:
        yield
    finally:
        export.compression.write_compressed_file = original


@pytest.mark.e2e_full
def test_import_killed_ten_times_writes_each_event_exactly_once(server, store):
    server.make("source", f"{NEW}/guid")
    add_events(server, "source", 30_000)
    store.export("source", part=3_000)
    server.make("target", f"{NEW}/guid", rows=False)
    killed = 0
    for turn in range(10):
        process = start("event_store_import", server.arguments("target", store.directory, "a", batch=2_000))
        counted = server.query("target", "SELECT count(*) FROM events.mt_events")
        deadline = time.monotonic() + 30
        while process.poll() is None and time.monotonic() < deadline:
            # As soon as it has written something more, it dies.
            if turn % 2 or server.query("target", "SELECT count(*) FROM events.mt_events") != counted:
                break
        if process.poll() is None:
            process.send_signal(signal.SIGKILL)
            killed += 1
        process.wait()
        server.query(
            "target",
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'holdfast-import'",
        )
    assert killed >= 5
    store.load("target")
    assert server.tables("target", PROGRESS) == server.tables("source", PROGRESS)
    assert server.sequences("target") == server.sequences("source")


def test_killed_key_rebuild_keeps_every_key(server, store):
    server.make("source", f"{NEW}/guid")
    add_events(server, "source", 30_000)
    store.export("source")
    server.make("target", f"{NEW}/guid", rows=False)
    keys = "SELECT indexname, indexdef FROM pg_indexes WHERE schemaname = 'events' ORDER BY 1"
    before = server.query("target", keys)
    process = start("event_store_import", server.arguments("target", store.directory, "a", rebuild_keys=True))
    deadline = time.monotonic() + 60
    held = (
        "SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND relation = 'events.mt_events'::regclass"
    )
    while server.query("target", held) == [(0,)] and time.monotonic() < deadline and process.poll() is None:
        time.sleep(0.01)
    process.send_signal(signal.SIGKILL)
    process.wait()
    while server.query("target", held) != [(0,)] and time.monotonic() < deadline:
        time.sleep(0.01)
    assert server.query("target", keys) == before
    store.load("target", rebuild_keys=True)
    assert server.query("target", keys) == before
    assert server.tables("target", PROGRESS) == server.tables("source", PROGRESS)


def test_concurrent_appends_are_not_lost(server, store):
    server.make("source", f"{NEW}/guid")
    add_events(server, "source", 10_000)
    store.export("source")
    server.make("target", f"{NEW}/guid", rows=False)
    ended = threading.Event()
    appended = []

    def work():
        with server.connect("target") as connection:
            while not ended.is_set():
                with connection.transaction():
                    stream = connection.execute(
                        "INSERT INTO events.mt_streams (id, version) VALUES (gen_random_uuid(), 1) RETURNING id"
                    ).fetchone()[0]
                    connection.execute(
                        "INSERT INTO events.mt_events (seq_id, id, stream_id, version, data, type, timestamp) "
                        "VALUES (nextval('events.mt_events_sequence'), gen_random_uuid(), %s, 1, '{}', 'live', now())",
                        [stream],
                    )
                appended.append(stream)

    worker = threading.Thread(target=work)
    worker.start()
    try:
        done = store.load("target", mode="append", batch=1_000)
    finally:
        ended.set()
        worker.join()
    assert done.inserted == 10_086
    assert len(appended) > 0
    assert server.query("target", "SELECT count(*), count(DISTINCT seq_id) FROM events.mt_events") == [
        (10_086 + len(appended),) * 2
    ]


def test_corrupt_archive_is_rejected_before_any_write(server, store):
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    made = store.export("source")
    path = Path(made.path) / "events-000001.copy.zst"
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(bytes(content))
    words = fail_module("event_store_import", server.arguments("target", store.directory, "a"))
    assert "events-000001.copy.zst does not match its SHA-256 checksum" in words
    os.unlink(path)
    assert "events-000001.copy.zst is missing" in fail_module(
        "event_store_import", server.arguments("target", store.directory, "a")
    )
    assert server.query("target", "SELECT count(*) FROM events.mt_streams") == [(0,)]


def test_existing_archive_with_other_options_is_rejected(server, store):
    server.make("source", f"{NEW}/guid")
    store.export("source")
    with pytest.raises(OperationError, match=r"Archive a already exists .* with different options: selection"):
        store.export("source", since="2026-01-01T00:00:00Z")
    with pytest.raises(OperationError, match="Archive b was not found in"):
        store.load("source", "b")


def test_schema_without_a_store_is_rejected(server, store):
    server.make("source")
    with pytest.raises(OperationError, match="Schema events does not exist"):
        store.export("source")
    server.run("source", "CREATE SCHEMA events; CREATE TABLE events.mt_events (id int)")
    with pytest.raises(OperationError, match="Schema events has no mt_streams, so it is not a Marten event store"):
        store.export("source")


def test_archive_is_readable_with_standard_tools(server, store):
    """As docs/events.md says: zstd and psql."""
    server.make("source", f"{NEW}/guid")
    made = store.export("source")
    server.make("target")
    server.run("target", strip_rows((Path(__file__).parents[2] / f"data/events/{NEW}/guid.sql").read_text()))
    manifest = json.loads((Path(made.path) / "manifest.json").read_text())
    for part in manifest["archive"]["parts"]:
        if part["role"] not in ("events", "streams"):
            continue
        rows = subprocess.run(
            ["zstd", "-dc", Path(made.path) / part["file"]], capture_output=True, check=True
        ).stdout.decode()
        columns = ", ".join(part["columns"])
        server.run(
            "target",
            f"SET session_replication_role = replica; COPY events.{part['table']} ({columns}) FROM stdin;\n{rows}\\.\n",
        )
    assert server.tables("target")["events.mt_events"] == server.tables("source")["events.mt_events"]


def test_imports_into_a_schema_are_serialized(server, store):
    """An import waits for the server to end the session of one before, and gives up on one that works."""
    server.make("source", f"{NEW}/guid")
    server.make("target", f"{NEW}/guid", rows=False)
    store.export("source")
    with store.locate("target").connect() as other:
        other.execute("SELECT pg_advisory_lock(hashtext('holdfast-import'), hashtext('events'))")
        with pytest.raises(OperationError, match="Another import into schema events is running"):
            store.load("target", mode="append")
    assert store.load("target", mode="append").changed
    assert not store.load("target", mode="append").changed
