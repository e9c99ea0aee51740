# SPDX-License-Identifier: Apache-2.0
"""Test the manifests that determine whether a directory is a valid backup."""

from __future__ import annotations

import datetime
import json
from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import manifest, store, verification
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from hypothesis import given
from hypothesis import strategies as st

DIGEST = "0" * 64
SET = manifest.Manifest(
    engine="logical",
    kind="full",
    cluster="lab",
    label="20261126T041243Z-full",
    start="2026-11-26T04:12:43Z",
    end="2026-11-26T04:13:00.5Z",
    set="20261126T041240Z",
    position={"lsn": "0/3000028", "timeline": 2},
    versions={"postgresql": "17.11"},
    files=(manifest.ManifestFile("dump/toc.dat", 10, DIGEST), manifest.ManifestFile("dump/1.dat.zst", 5, "a" * 64)),
    extras={"database": "orders"},
)
NAMES = st.text("abcdefgh/.", min_size=1, max_size=12)


def serialize_with_changes(**more):
    return json.dumps({**json.loads(manifest.serialize_manifest(SET)), **more})


def test_manifest_round_trips():
    assert manifest.parse_manifest(manifest.serialize_manifest(SET), SET.label) == SET
    assert json.loads(manifest.serialize_manifest(SET))["bytes"] == 15


@given(
    st.lists(st.tuples(NAMES, st.integers(0, 2**50)), min_size=1, max_size=5, unique_by=lambda pair: pair[0]),
    st.dictionaries(st.text(max_size=5), st.integers(), max_size=3),
)
def test_arbitrary_manifest_round_trips(files, position):
    desired = replace(
        SET, files=tuple(manifest.ManifestFile(name, size, DIGEST) for name, size in files), position=position
    )
    try:
        text = manifest.serialize_manifest(desired)
    except OperationError:
        return
    assert manifest.parse_manifest(text) == desired
    assert all(not name.startswith(("/", "../")) for name, _size in files)


@given(st.text(max_size=200))
def test_arbitrary_text_is_parsed_or_rejected(text):
    with pytest.raises(OperationError):
        manifest.parse_manifest(text)


@pytest.mark.parametrize(
    ("text", "word"),
    [
        ("", "invalid JSON"),
        ("[]", "not a JSON object"),
        (serialize_with_changes(format=2), "format 2"),
        (serialize_with_changes(files=[]), "lists no files"),
        (serialize_with_changes(files=[{"path": "../x", "bytes": 1, "sha256": DIGEST}]), "not a path inside"),
        (serialize_with_changes(files=[{"path": "/x", "bytes": 1, "sha256": DIGEST}]), "not a path inside"),
        (serialize_with_changes(files=[{"path": "x", "bytes": -1, "sha256": DIGEST}]), "invalid size -1"),
        (serialize_with_changes(files=[{"path": "x", "bytes": 1, "sha256": "zz"}]), "not a SHA-256"),
        (serialize_with_changes(files=[{"path": "x", "bytes": 1, "sha256": DIGEST}] * 2), "twice"),
        (serialize_with_changes(bytes=14), "file sizes add up to"),
        (serialize_with_changes(end="2026-11-26T04:12:42Z"), "is before the start time"),
        (serialize_with_changes(end="yesterday"), "not a valid timestamp"),
        (serialize_with_changes(label="latest"), "invalid label"),
        (serialize_with_changes(engine=None), "engine is not a string"),
    ],
)
def test_tampered_manifest_is_rejected(text, word):
    with pytest.raises(OperationError, match=word):
        manifest.parse_manifest(text)


def test_manifest_must_match_its_directory():
    with pytest.raises(OperationError, match="manifest belongs to backup 20261126T041243Z-full"):
        manifest.parse_manifest(manifest.serialize_manifest(SET), "20261126T041244Z")


@given(st.sets(st.integers(0, 5)), st.booleans())
def test_generated_label_is_unique(offsets, partial):
    moment = datetime.datetime(2026, 11, 26, 4, 12, 43, tzinfo=datetime.UTC)
    taken = [
        manifest.generate_backup_label(moment + datetime.timedelta(seconds=offset), "full")
        + (".partial" if partial else "")
        for offset in offsets
    ]
    label = manifest.generate_backup_label(moment, "full", taken)
    assert manifest.is_backup_label(label)
    assert label not in {name.removesuffix(".partial") for name in taken}


@pytest.mark.parametrize(
    "name", ["", "latest", "20261326T041243Z", "20261126T041243Z-", "20261126T041243Z.partial", "../x"]
)
def test_invalid_label_is_not_recognized(name):
    assert not manifest.is_backup_label(name)


def test_partial_directory_is_never_a_backup():
    names = ["20261126T041243Z", "20261126T041244Z.partial", "20261126T041245Z-full.partial", "notes.partial"]
    assert manifest.select_partial_backups(names) == names[1:3]


def test_files_are_compared_by_presence_size_and_content():
    sizes = {"dump/toc.dat": 10, "dump/1.dat.zst": 5, "manifest.json": 900}
    assert manifest.find_file_problems(SET, sizes) == []
    assert manifest.find_file_problems(SET, sizes, {"dump/toc.dat": DIGEST, "dump/1.dat.zst": "a" * 64}) == []
    assert (
        "does not match its SHA-256"
        in manifest.find_file_problems(SET, sizes, {"dump/toc.dat": DIGEST, "dump/1.dat.zst": "b" * 64})[0]
    )
    assert manifest.find_file_problems(SET, {"dump/toc.dat": 9, "other": 1}) == [
        "dump/toc.dat has 9 bytes, not 10",
        "dump/1.dat.zst is missing",
        "other is not in the manifest",
    ]


PROOF = verification.VerificationRecord(
    engine="logical",
    label=SET.label,
    drill="weekly",
    proved="2026-11-27T00:00:00Z",
    verdict="proved",
    rto_seconds=12.5,
    checks=(verification.DrillCheck("rows", True, "120 rows"),),
)


def test_verification_record_round_trips():
    assert verification.parse_verification(verification.serialize_verification(PROOF)) == PROOF


@pytest.mark.parametrize(
    "wrong",
    [
        replace(PROOF, verdict="good"),
        replace(PROOF, proved="soon"),
        replace(PROOF, checks=(verification.DrillCheck("rows", False),)),
    ],
)
def test_invalid_verification_record_is_rejected(wrong):
    with pytest.raises(OperationError):
        verification.serialize_verification(wrong)


def store_backup(root, label="20261126T041243Z-full"):
    partial = store.create_partial_backup_dir(str(root), "logical", label)
    with open(f"{partial}/a.dat", "wb") as file:
        file.write(b"content")
    return partial, replace(SET, label=label, files=store.build_manifest_files(partial))


def test_backup_is_listed_only_after_it_is_finished(tmp_path):
    partial, desired = store_backup(tmp_path)
    assert list(store.list_backups(str(tmp_path), "logical")) == []
    store.finish_backup(partial, desired)
    (found,) = store.list_backups(str(tmp_path), "logical", deep=True)
    assert found.problems == () and found.manifest == desired


def test_flipped_byte_is_detected_only_by_deep_inspection(tmp_path):
    final = store.finish_backup(*store_backup(tmp_path))
    with open(f"{final}/a.dat", "r+b") as file:
        file.write(b"C")
    assert store.inspect_backup(str(tmp_path), "logical", extract_label(final)).problems == ()
    assert (
        "does not match its SHA-256"
        in store.inspect_backup(str(tmp_path), "logical", extract_label(final), deep=True).problems[0]
    )


def extract_label(path):
    return path.rsplit("/", 1)[1]


def test_cleanup_removes_only_partial_backups(tmp_path):
    store.finish_backup(*store_backup(tmp_path))
    store_backup(tmp_path, "20261126T041300Z-full")
    assert store.remove_partial_backups(str(tmp_path), "logical") == ["20261126T041300Z-full.partial"]
    assert store.list_backup_labels(str(tmp_path), "logical") == ["20261126T041243Z-full"]


def test_deletion_is_logged(tmp_path):
    store.finish_backup(*store_backup(tmp_path))
    store.remove_backup(str(tmp_path), "logical", "20261126T041243Z-full", "superseded", "2026-11-27T00:00:00Z")
    assert store.list_backup_directories(str(tmp_path), "logical") == []
    assert json.loads((tmp_path / store.DELETIONS).read_text())["reason"] == "superseded"


def test_unreadable_verification_records_are_reported(tmp_path):
    path = store.write_verification(str(tmp_path), PROOF)
    assert store.read_verifications(str(tmp_path)) == ([PROOF], [])
    with open(path, "w", encoding="utf-8") as file:
        file.write("{")
    found, wrong = store.read_verifications(str(tmp_path))
    assert found == [] and path in wrong[0]
