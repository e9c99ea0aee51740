# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The event archive format and its integrity checks. No I/O.

An archive is a backup directory with a manifest. Each table part is a file containing one zstd frame of COPY text in UTF-8, with
times in UTC. `manifest.json` is written last. Its `archive` key lists each file's table, columns and row count, so a part can be loaded
with just `zstd -dc FILE | psql -c "COPY table (columns) FROM STDIN"`. `archive.sha256` covers the rest of the manifest, including the
file checksums, so corruption anywhere in the archive is detected.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from ..backup.storage.manifest import Manifest
from ..errors import OperationError

FORMAT = "holdfast-events"
VERSION = 1
# Encrypted archives have a separate version so that version 1 readers reject them with a clear error.
VERSION_ENCRYPTED = 2
# Supported format versions. Never remove one.
READABLE_VERSIONS = (1, 2)
ENGINE = "events"
MARTEN, AKKA = "marten", "akka"
COPY_TEXT, JSON_LINES = "copy-text", "json-lines"
# The JSON Lines of release 0.3, which have only the events and the streams.
INCOMPLETE_JSON_LINES = "jsonl"
ENCODINGS = {"archive": COPY_TEXT, "jsonl": JSON_LINES}
ROLES = (
    "events",
    "streams",
    "cuts",
    "side",
    "daemon",
    "documents",
    "other",
    "journal",
    "snapshots",
    "tags",
    "metadata",
    "actors",
    "kept",
    "proofs",
)
_NAME = re.compile(r"^[a-z0-9][a-z0-9_-]{0,62}$")


@dataclass(frozen=True)
class ArchivePart:
    """A file of rows from one table. `first` and `last` are its sequence number range, or 0 if not applicable."""

    file: str
    table: str
    role: str
    rows: int
    columns: tuple[str, ...]
    lane: str = ""
    first: int = 0
    last: int = 0


@dataclass(frozen=True)
class Archive:
    """The contents of an archive.

    kind: `marten` or `akka`.
    encoding: COPY_TEXT, JSON_LINES or INCOMPLETE_JSON_LINES.
    shape: the result of marten_schema.serialize_store_layout().
    selection: the event filters.
    source: the source server, database and snapshot.
    tables: column types and primary key by table.
    sequences: last allocated value by tenant, with an empty key for the store-wide sequence.
    totals: row counts by role.
    cut: number of streams whose earlier events are not all included.
    """

    kind: str
    name: str
    encoding: str
    shape: Mapping[str, Any]
    selection: Mapping[str, Any]
    source: Mapping[str, Any]
    parts: tuple[ArchivePart, ...]
    tables: Mapping[str, Any] = field(default_factory=dict)
    sequences: Mapping[str, int] = field(default_factory=dict)
    totals: Mapping[str, int] = field(default_factory=dict)
    cut: int = 0

    @property
    def recipients(self) -> tuple[str, ...]:
        """The public keys used to encrypt the files, if any."""
        return tuple(self.source.get("asked", {}).get("recipients", ()))

    @property
    def event_count(self) -> int:
        """The number of events in an archive of either kind."""
        return self.totals.get("events", self.totals.get("journal", 0))

    def get_parts(self, *roles: str) -> list[ArchivePart]:
        """Return the parts with the given roles, in archive order."""
        return [part for part in self.parts if part.role in roles]


def count_rows_by_role(parts: Iterable[ArchivePart]) -> dict[str, int]:
    """Return the value of Archive.totals."""
    totals: dict[str, int] = {}
    for part in parts:
        totals[part.role] = totals.get(part.role, 0) + part.rows
    return totals


def validate_archive_name(name: str) -> str:
    """Validate and return an archive name. Raises OperationError."""
    if not _NAME.match(name):
        raise OperationError(
            f"Invalid archive name {name!r}. Use up to 63 lowercase letters, digits, - and _, starting with a letter or digit."
        )
    return name


def to_manifest_section(archive: Archive) -> dict[str, Any]:
    """Return the archive section of the backup manifest, without its checksum."""
    content = asdict(archive)
    content["parts"] = [{**asdict(part), "columns": list(part.columns)} for part in archive.parts]
    version = VERSION_ENCRYPTED if archive.recipients else VERSION
    return {"archive": {"format": FORMAT, "version": version, **content}}


def compute_checksum(content: Mapping[str, Any]) -> str:
    """Compute the manifest checksum, ignoring any existing checksum field."""
    rest = {**content, "archive": {key: value for key, value in content["archive"].items() if key != "sha256"}}
    text = json.dumps(rest, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()


def add_checksum(text: str) -> dict[str, Any]:
    """Return the archive section with its checksum added. `text` is the serialized manifest without the checksum."""
    content = json.loads(text)
    return {"archive": {**content["archive"], "sha256": compute_checksum(content)}}


def parse_archive(manifest: Manifest, text: str) -> Archive:
    """Parse an archive from a manifest and its raw text. Raises OperationError if it is corrupt or not an event archive."""
    label = manifest.label
    section = manifest.extras.get("archive")
    if not isinstance(section, dict) or section.get("format") != FORMAT:
        raise OperationError(f"{label} is not an event archive: the format in its manifest is not {FORMAT}.")
    if section.get("version") not in READABLE_VERSIONS:
        readable = ", ".join(map(str, READABLE_VERSIONS))
        raise OperationError(
            f"{label} has format version {section.get('version')!r}, but this release supports only {readable}. Upgrade the collection."
        )
    if section.get("sha256") != compute_checksum(json.loads(text)):
        raise OperationError(
            f"{label}: manifest.json does not match its SHA-256 checksum. Use another copy of the archive."
        )
    try:
        found = _parse_manifest_section(section)
    except (KeyError, TypeError, ValueError) as error:
        raise OperationError(f"{label}: manifest.json is not a valid archive manifest: {error!r}") from error
    listed = {file.path for file in manifest.files}
    missing = [part.file for part in found.parts if part.file not in listed]
    if missing:
        raise OperationError(f"{label}: archive part {missing[0]} is missing from the manifest's file list.")
    return found


def _parse_manifest_section(section: Mapping[str, Any]) -> Archive:
    parts = tuple(ArchivePart(**{**part, "columns": tuple(part["columns"])}) for part in section["parts"])
    names = set(Archive.__dataclass_fields__) - {"parts"}
    found = Archive(**{name: section[name] for name in names}, parts=parts)
    if found.kind not in (MARTEN, AKKA) or found.encoding not in (*ENCODINGS.values(), INCOMPLETE_JSON_LINES):
        raise ValueError(f"kind {found.kind}, encoding {found.encoding}")
    wrong = [part.role for part in parts if part.role not in ROLES]
    if wrong:
        raise ValueError(f"role {wrong[0]}")
    return found


def require_importable_archive(archive: Archive, kind: str) -> None:
    """Raise OperationError unless the archive is importable and of the given kind."""
    if archive.kind != kind:
        program = {MARTEN: "events_import.yml", AKKA: "akka_import.yml"}[archive.kind]
        raise OperationError(
            f"Archive {archive.name} contains {archive.kind} events, not {kind} events. Import it with {program}."
        )
    if archive.encoding == INCOMPLETE_JSON_LINES:
        raise OperationError(
            f"{archive.name} is a JSON Lines export of release 0.3, which lacks the tags and the list of partial streams",
            "Export the events again.",
        )
