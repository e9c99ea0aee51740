# SPDX-License-Identifier: Apache-2.0
"""Test that the archive manifest detects corruption and preserves all of its fields."""

from __future__ import annotations

import dataclasses
import json

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import manifest as manifests
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import store
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage.manifest import Manifest, ManifestFile
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.events import archive as archives
from ansible_collections.holdfast.persistence.plugins.module_utils.events import export
from ansible_collections.holdfast.persistence.plugins.module_utils.events.archive import Archive, ArchivePart
from hypothesis import given
from hypothesis import strategies as st

LABEL = "20261130T021500Z-orders"
ARCHIVE = Archive(
    kind="marten",
    name="orders",
    encoding="copy-text",
    shape={"schema": "events", "identity": "guid", "tenancy": "single", "partitions": "none", "tenants": []},
    selection={"since": "", "until": "", "tenants": [], "types": [], "archived": "include"},
    source={"system_identifier": "7", "database": "orderdb"},
    parts=(
        ArchivePart("events-000001.copy.zst", "mt_events", "events", 2, ("seq_id", "id"), "", 1, 2),
        ArchivePart("streams.copy.zst", "mt_streams", "streams", 1, ("id",)),
    ),
    sequences={"": 2},
    totals={"events": 2, "streams": 1},
)


def write_archive(archive=ARCHIVE, files=()):
    """Return the text of an archive's manifest."""
    plain = Manifest(
        engine="events",
        kind=archive.kind,
        cluster="lab",
        label=LABEL,
        start="2026-11-30T02:15:00.000Z",
        end="2026-11-30T02:15:01.000Z",
        files=files or tuple(ManifestFile(part.file, 9, "0" * 64) for part in archive.parts),
        extras=archives.to_manifest_section(archive),
    )
    return manifests.serialize_manifest(
        dataclasses.replace(plain, extras=archives.add_checksum(manifests.serialize_manifest(plain)))
    )


def read_archive(text):
    return archives.parse_archive(manifests.parse_manifest(text), text)


def test_manifest_round_trips():
    assert read_archive(write_archive()) == ARCHIVE


@given(place=st.integers(0, 8 * len(write_archive()) - 1))
def test_bit_flip_anywhere_in_the_manifest_is_detected(place):
    content = bytearray(write_archive().encode())
    content[place // 8] ^= 1 << place % 8
    with pytest.raises((OperationError, UnicodeDecodeError)):
        read_archive(content.decode())


@given(data=st.data())
def test_bit_flip_anywhere_in_a_file_is_detected(data, tmp_path_factory):
    directory = tmp_path_factory.mktemp("archive")
    path = directory / "events" / LABEL
    path.mkdir(parents=True)
    contents = {part.file: f"content of {part.file}".encode() for part in ARCHIVE.parts}
    for name, content in contents.items():
        (path / name).write_bytes(content)
    (path / "manifest.json").write_text(write_archive(files=store.build_manifest_files(str(path))))
    assert export.load_archive(str(directory), LABEL)[0] == ARCHIVE
    name = data.draw(st.sampled_from(sorted(contents)))
    place = data.draw(st.integers(0, 8 * len(contents[name]) - 1))
    changed = bytearray(contents[name])
    changed[place // 8] ^= 1 << place % 8
    (path / name).write_bytes(bytes(changed))
    with pytest.raises(OperationError, match=f"{name} does not match its SHA-256 checksum"):
        export.load_archive(str(directory), LABEL)


def edit_manifest(change):
    content = json.loads(write_archive())
    change(content["archive"])
    content["archive"]["sha256"] = archives.compute_checksum(content)
    return json.dumps(content)


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (
            lambda reported: reported.update(version=3),
            "format version 3, but this release supports only 1, 2. Upgrade the collection",
        ),
        (lambda reported: reported.update(format="tar"), "is not an event archive"),
        (lambda reported: reported.pop("shape"), "is not a valid archive manifest"),
        (lambda reported: reported.update(kind="tape"), "is not a valid archive manifest"),
        (
            lambda reported: reported["parts"][0].update(file="elsewhere.zst"),
            "elsewhere.zst is missing from the manifest's file list",
        ),
    ],
)
def test_unsupported_manifest_is_rejected(change, words):
    with pytest.raises(OperationError, match=words):
        read_archive(edit_manifest(change))


def test_incomplete_json_lines_and_archives_of_another_kind_are_not_imported():
    archives.require_importable_archive(ARCHIVE, "marten")
    with pytest.raises(OperationError, match="orders is a JSON Lines export of release"):
        archives.require_importable_archive(dataclasses.replace(ARCHIVE, encoding="jsonl"), "marten")
    with pytest.raises(
        OperationError, match=r"contains marten events, not akka events\. Import it with events_import\.yml"
    ):
        archives.require_importable_archive(ARCHIVE, "akka")


@pytest.mark.parametrize("name", ["", "Orders", "../orders", "a" * 64, "-a", "a b"])
def test_unsafe_names_are_rejected(name):
    with pytest.raises(OperationError, match="Use up to 63 lowercase letters"):
        archives.validate_archive_name(name)
