# SPDX-License-Identifier: Apache-2.0
"""A migrated Azure journal equals what Akka.Persistence.Sql would have written, regardless of the number of runs."""

from __future__ import annotations

import contextlib
import itertools
import json
import os

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.events import (
    akka,
    akka_export,
    akka_sync,
    azure_download,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.events.azure_account import AccountSettings
from ansible_collections.holdfast.persistence.plugins.module_utils.events.azure_download import (
    DownloadOptions,
    ImportedActorProgress,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import SqlClient
from support.servers.azure_journal import SETS, RecordedAccount
from support.servers.run_module import fail_module, run_module

MAPPINGS = ("default", "postgresql")


class Migration:
    """A migration into a database of a server."""

    def __init__(self, server, directory, mapping, ids):
        self.server, self.directory, self.mapping = server, directory, mapping
        server.make("target", f"akka-sql-1.5.73/{mapping}-{ids}", rows=False)
        self.account = RecordedAccount.of(ids)
        self.order = DownloadOptions("azure", mapping, AccountSettings("AkkaJournal", "akka-snapshots"), part=40)

    def known(self):
        """Return what the journal has."""
        with SqlClient("127.0.0.1", self.server.port).connect("target") as session:
            journal = akka_export.read_journal_layout(session, self.mapping, "", "")
            return ImportedActorProgress(**session.fetch_value(akka_sync.build_actor_progress_query(journal)))

    def read(self):
        """Read what the journal lacks."""
        return azure_download.download_journal(self.account, str(self.directory), self.order, self.known())

    def load(self, **more):
        """Bring in what was read; return what that did."""
        return run_module("akka_import", self.arguments(**more))

    def arguments(self, **more):
        return self.server.arguments("target", self.directory, "azure", mapping=self.mapping, **more)

    def run(self):
        """Read, bring in, forget the archive."""
        found = self.read()
        done = self.load()
        azure_download.shutil.rmtree(found["path"])
        return found, done

    def events(self, name="target"):
        """Return id, number, content and tags of events that are not deleted, by id and number."""
        names = akka.NAMES[self.mapping]
        table = {"default": "journal", "postgresql": "akka_journal.event_journal"}[self.mapping]
        tags = {
            "default": "(SELECT string_agg(tag, ';' ORDER BY tag) FROM tags t WHERE t.ordering_id = j.ordering)",
            "postgresql": "(SELECT string_agg(tag, ';' ORDER BY tag) FROM unnest(string_to_array(j.tags, ';')) tag WHERE tag <> '')",
        }[self.mapping]
        return self.server.query(
            name,
            f"SELECT persistence_id, {names.number}, {names.payload}, {tags} FROM {table} j WHERE NOT {names.deleted} ORDER BY 1, 2",
        )

    def snapshots(self, name="target"):
        """Return id, number and content of snapshots."""
        table, content = {
            "default": ("snapshot", "snapshot"),
            "postgresql": ("akka_snapshots.snapshot_store", "payload"),
        }[self.mapping]
        return self.server.query(
            name, f"SELECT persistence_id, {akka.NAMES[self.mapping].number}, {content} FROM {table} ORDER BY 1, 2"
        )


@pytest.fixture(params=MAPPINGS)
def move(server, tmp_path, request):
    """A migration of the plain set."""
    return Migration(server, tmp_path, request.param, "plain")


@pytest.mark.parametrize("ids", SETS)
@pytest.mark.parametrize("mapping", MAPPINGS)
def test_migrated_rows_match_native_rows(server, tmp_path, mapping, ids):
    """The reference is a PostgreSQL journal written by the same actors through Akka.Persistence.Sql."""
    move = Migration(server, tmp_path, mapping, ids)
    server.make("judge", f"akka-sql-1.5.73/{mapping}-{ids}")
    found, done = move.run()
    assert move.events() == move.events("judge")
    assert move.snapshots() == move.snapshots("judge")
    assert (done["inserted"], done["holes"], done["lost"]) == (len(move.events()), 0, [])
    assert found["foreign_snapshots"] == ({"account-2": "account-20"} if ids == "prefixes" else {})
    _found, again = move.run()
    assert not again["changed"]


def test_emptied_actor_keeps_its_sequence_number(move):
    move.run()
    names = akka.NAMES[move.mapping]
    table = {"default": "journal", "postgresql": "akka_journal.event_journal"}[move.mapping]
    kept = f"SELECT {names.number}, {names.deleted} FROM {table} WHERE persistence_id = 'account-0013' ORDER BY 1"
    assert move.server.query("target", kept) == [(10, True)]
    # The highest number may be seen before its event: the row that keeps the number gives way.
    template = next(
        row for row in move.account.table if row.partition == "account-0014" and row.key != "highestSequenceNr"
    )
    payload = template.payload.replace(b"account-0014", b"account-0013").replace(b"\x10\x03\x1a", b"\x10\x0a\x1a")
    move.account.table.append(template._replace(partition="account-0013", key=f"{10:019}", payload=payload))
    move.run()
    assert move.server.query("target", kept) == [(10, False)]


def test_incremental_run_reads_new_events_and_applies_deletions(move):
    """Actors write and delete between two runs."""
    whole = list(move.account.table)
    late = [row for row in whole if row.partition == "account-0001" and row.key > f"{5:019}"]
    move.account.table = [row for row in whole if row not in late]
    move.run()
    move.account.asked = 0
    deleted = [row for row in whole if row.partition == "account-0003" and row.key <= f"{4:019}"]
    move.account.table = [row for row in whole if row not in deleted]
    snapshot = next(name for name in move.account.container if "account-0000" in name)
    del move.account.container[snapshot]
    found, done = move.run()
    assert (found["events"], found["snapshots"], move.account.asked) == (3, 0, 3)
    assert (done["inserted"], done["deleted"]) == (3, len(deleted) + 1)
    assert [row[1] for row in move.events() if row[0] == "account-0001"] == list(range(1, 9))
    assert [row[1] for row in move.events() if row[0] == "account-0003"] == list(range(5, 9))


def test_interrupted_run_resumes(move):
    """The service fails after some rows, again and again; none is read twice but those of the file that was being written."""
    complete = move.account.read_rows

    def failing(filters):
        for number, row in enumerate(complete(filters)):
            if number == 70:
                raise ConnectionError
            yield row

    move.account.read_rows = failing
    for _time in range(3):
        with pytest.raises(ConnectionError):
            move.read()
    move.account.read_rows = complete
    move.read()
    assert move.account.asked < len(move.account.table)
    # Not imported yet: the next run adds to it.
    assert move.read()["events"] == move.load()["inserted"] == len(move.events())


@pytest.mark.e2e_full
def test_read_killed_before_any_file_is_published_resumes(server, tmp_path, monkeypatch):
    move = Migration(server, tmp_path, "default", "plain")
    server.make("expected", "akka-sql-1.5.73/default-plain")
    for limit in itertools.count():
        server.make("target", "akka-sql-1.5.73/default-plain", rows=False)
        calls = itertools.count()

        def limited(*arguments, limit=limit, calls=calls, replace=os.replace):
            if next(calls) >= limit:
                raise KeyboardInterrupt
            replace(*arguments)

        with monkeypatch.context() as patch, contextlib.suppress(KeyboardInterrupt):
            patch.setattr(os, "replace", limited)
            move.read()
            break
        move.run()
        assert (move.events(), move.snapshots()) == (move.events("expected"), move.snapshots("expected")), limit
    assert limit > 3


def test_run_killed_after_its_import_does_not_block_later_runs(move):
    """Its archive is still there, with events that are deleted by now."""
    move.read()
    move.load()
    move.account.table = [row for row in move.account.table if row.partition != "account-0003" or row.key > f"{4:019}"]
    _found, done = move.run()
    assert (done["inserted"], done["deleted"], done["conflicts"]) == (0, 4, [])
    assert [row[1] for row in move.events() if row[0] == "account-0003"] == list(range(5, 9))
    move.read()
    move.load()
    assert not move.run()[1]["changed"]


def test_incremental_archive_is_completed_for_a_journal_with_fewer_events(move):
    """The cluster was taken to an earlier state between reading and writing."""
    azure_download.download_journal(
        move.account, str(move.directory), move.order, ImportedActorProgress({"account-0001": 3})
    )
    move.run()
    assert [row[1] for row in move.events() if row[0] == "account-0001"] == list(range(1, 9))


def test_actor_that_writes_to_postgresql_is_not_modified(move):
    move.run()
    names = akka.NAMES[move.mapping]
    table = {"default": "journal", "postgresql": "akka_journal.event_journal"}[move.mapping]
    columns = f"persistence_id, {names.number}, {names.created}, {names.deleted}, {names.payload}, manifest"
    move.server.run(
        "target", f"INSERT INTO {table} ({columns}) VALUES ('account-0001', 9, 9000000000000000000, false, 'x', '')"
    )
    _found, done = move.run()
    assert (done["changed"], done["ahead"]) == (False, ["account-0001"])


def test_checksum_mismatch_is_rejected(move):
    move.run()
    names = akka.NAMES[move.mapping]
    table = {"default": "journal", "postgresql": "akka_journal.event_journal"}[move.mapping]
    move.server.run("target", f"DELETE FROM {table} WHERE persistence_id = 'account-0001' AND {names.number} = 4")
    move.read()
    assert "1 actors have different event counts in the source and the target: account-0001" in fail_module(
        "akka_import", move.arguments()
    )


def test_invalid_journal_and_lossy_migration_are_rejected(move):
    row = next(row for row in move.account.table if row.payload)
    for change, words in (
        ({"payload": b"not an Akka.Persistence envelope"}, "not an Akka.Persistence envelope"),
        ({"adapter": "v2"}, "has the event adapter manifest v2"),
    ):
        move.account.table = [row._replace(**change)]
        with pytest.raises(azure_download.OperationError, match=words):
            move.read()
    assert json.dumps(move.events()) == "[]"
