# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manifests of file-based backups. No I/O.

A backup is stored in `<backup_dir>/<engine>/<label>/`. The directory is named `<label>.partial` while it is being created or deleted.
A backup is valid only if its directory has no such suffix and contains a manifest and every file listed in it.
"""

from __future__ import annotations

import datetime
import json
import posixpath
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from ...errors import OperationError

FORMAT = 1
FILE_NAME = "manifest.json"
PARTIAL = ".partial"
ENGINES = ("logical", "valkey", "events")

_LABEL = re.compile(r"^(\d{8}T\d{6}Z)(-[a-z0-9][a-z0-9_-]*)?$")
_MAX_LISTED_PROBLEMS = 5
_STAMP = "%Y%m%dT%H%M%SZ"
_SHA256 = re.compile(r"^[0-9a-f]{64}$")
_STRING_FIELDS = ("engine", "kind", "cluster", "label", "set", "start", "end")
_KEYS = frozenset({"format", *_STRING_FIELDS, "bytes", "position", "versions", "files"})


@dataclass(frozen=True)
class ManifestFile:
    """A file in a backup. path is a POSIX path relative to the backup directory."""

    path: str
    bytes: int
    sha256: str


@dataclass(frozen=True)
class Manifest:
    """The metadata of a backup.

    set is the optional ID shared by all backups from one run. start and end are ISO 8601 times in UTC. position locates the backup in
    the engine's history (LSN and timeline, or slot map and offsets). extras contains engine-specific fields, whose names must not
    collide with the standard ones.
    """

    engine: str
    kind: str
    cluster: str
    label: str
    start: str
    end: str
    set: str = ""
    position: Mapping[str, Any] = field(default_factory=dict)
    versions: Mapping[str, Any] = field(default_factory=dict)
    files: tuple[ManifestFile, ...] = ()
    extras: Mapping[str, Any] = field(default_factory=dict)

    @property
    def bytes(self) -> int:
        """Total size of all files."""
        return sum(file.bytes for file in self.files)


def generate_backup_label(moment: datetime.datetime, kind: str = "", taken: Collection[str] = ()) -> str:
    """Return a label for a backup that starts now.

    moment must have a time zone. kind is an optional suffix for runs that create several backups. taken lists the existing directory
    names, with or without `.partial`. The timestamp is advanced one second at a time until the label is unique.
    """
    if moment.tzinfo is None:
        raise ValueError("a label requires a timestamp with a time zone")
    known = {name.removesuffix(PARTIAL) for name in taken}
    suffix = f"-{kind}" if kind else ""
    moment = moment.astimezone(datetime.UTC)
    while (label := f"{moment.strftime(_STAMP)}{suffix}") in known:
        moment += datetime.timedelta(seconds=1)
    if not is_backup_label(label):
        raise ValueError(f"{kind!r} is not allowed in a label; use lowercase letters, digits, hyphens or underscores")
    return label


def is_backup_label(name: str) -> bool:
    """Return whether a name is a backup label, such as 20261126T041243Z or 20261126T041243Z-full."""
    match = _LABEL.match(name)
    if not match:
        return False
    try:
        datetime.datetime.strptime(match[1], _STAMP)
    except ValueError:
        return False
    return True


def is_partial_backup_name(name: str) -> bool:
    """Return whether a directory name marks a partially created or partially deleted backup."""
    return name.endswith(PARTIAL) and is_backup_label(name.removesuffix(PARTIAL))


def format_timestamp(moment: datetime.datetime) -> str:
    """Format a time for a manifest."""
    return moment.astimezone(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def parse_timestamp(text: str) -> float:
    """Convert a manifest timestamp to a Unix time. Raises OperationError."""
    try:
        moment = datetime.datetime.fromisoformat(re.sub(r"[zZ]$", "+00:00", text))
    except ValueError as error:
        raise OperationError(
            f"{text!r} is not a valid timestamp; expected a value such as 2026-01-31T12:00:00Z"
        ) from error
    if moment.tzinfo is None:
        raise OperationError(f"{text!r} has no UTC offset")
    return moment.timestamp()


def serialize_manifest(manifest: Manifest) -> str:
    """Serialize a manifest. Raises OperationError if it is invalid."""
    shared = _KEYS & set(manifest.extras)
    if shared:
        raise OperationError(f"extras contains reserved keys: {', '.join(sorted(shared))}")
    content = {
        "format": FORMAT,
        **{name: getattr(manifest, name) for name in _STRING_FIELDS},
        "bytes": manifest.bytes,
        "position": dict(manifest.position),
        "versions": dict(manifest.versions),
        "files": [asdict(file) for file in manifest.files],
        **manifest.extras,
    }
    text = json.dumps(content, indent=1, sort_keys=False) + "\n"
    parse_manifest(text)
    return text


def parse_manifest(text: str, label: str = "") -> Manifest:
    """Parse a manifest and check that it matches label, if given. Raises OperationError."""
    try:
        content = json.loads(text)
    except ValueError as error:
        raise OperationError(f"invalid JSON: {error}") from error
    if not isinstance(content, dict):
        raise OperationError("not a JSON object")
    if content.get("format") != FORMAT:
        raise OperationError(f"unsupported format {content.get('format')!r}, expected {FORMAT}")
    for name in _STRING_FIELDS:
        if not isinstance(content.get(name), str):
            raise OperationError(f"{name} is not a string: {content.get(name)!r}")
    for name in ("position", "versions"):
        if not isinstance(content.get(name), dict):
            raise OperationError(f"{name} is not an object: {content.get(name)!r}")
    if not is_backup_label(content["label"]):
        raise OperationError(f"invalid label {content['label']!r}")
    if label and content["label"] != label:
        raise OperationError(f"the manifest belongs to backup {content['label']}")
    if parse_timestamp(content["end"]) < parse_timestamp(content["start"]):
        raise OperationError(f"the end time ({content['end']}) is before the start time ({content['start']})")
    manifest = Manifest(
        **{name: content[name] for name in _STRING_FIELDS},
        position=content["position"],
        versions=content["versions"],
        files=_parse_file_entries(content.get("files")),
        extras={name: value for name, value in content.items() if name not in _KEYS},
    )
    if content.get("bytes") != manifest.bytes:
        raise OperationError(
            f"the recorded total size is {content.get('bytes')!r}, but the file sizes add up to {manifest.bytes}"
        )
    return manifest


def _parse_file_entries(entries: object) -> tuple[ManifestFile, ...]:
    if not isinstance(entries, list) or not entries:
        raise OperationError("the manifest lists no files")
    files = []
    for entry in entries:
        if not isinstance(entry, dict) or set(entry) != {"path", "bytes", "sha256"}:
            raise OperationError(f"invalid file entry {entry!r}; expected the keys path, bytes and sha256")
        path, size, digest = entry["path"], entry["bytes"], entry["sha256"]
        if not isinstance(path, str) or not _is_path_inside_backup(path):
            raise OperationError(f"{path!r} is not a path inside the backup")
        if not isinstance(size, int) or isinstance(size, bool) or size < 0:
            raise OperationError(f"{path}: invalid size {size!r}")
        if not isinstance(digest, str) or not _SHA256.match(digest):
            raise OperationError(f"{path}: {digest!r} is not a SHA-256 checksum")
        files.append(ManifestFile(path, size, digest))
    if len({file.path for file in files}) != len(files):
        raise OperationError("the manifest lists a file twice")
    return tuple(files)


def _is_path_inside_backup(path: str) -> bool:
    return posixpath.normpath(path) == path and path.partition("/")[0] not in ("", "..")


def find_file_problems(
    manifest: Manifest, sizes: Mapping[str, int], digests: Mapping[str, str] | None = None
) -> list[str]:
    """Return the differences between a manifest and the actual files, or an empty list if the backup is intact.

    sizes and digests are keyed by relative path. If digests is None, only existence and size are checked.
    """
    problems = [text for file in manifest.files if (text := _find_file_problem(file, sizes, digests))]
    listed = {file.path for file in manifest.files} | {FILE_NAME}
    problems += [f"{path} is not in the manifest" for path in sorted(sizes) if path not in listed]
    more = len(problems) - _MAX_LISTED_PROBLEMS
    return [*problems[:_MAX_LISTED_PROBLEMS], f"and {more} more"] if more > 0 else problems


def _find_file_problem(file: ManifestFile, sizes: Mapping[str, int], digests: Mapping[str, str] | None) -> str:
    if file.path not in sizes:
        return f"{file.path} is missing"
    if sizes[file.path] != file.bytes:
        return f"{file.path} has {sizes[file.path]} bytes, not {file.bytes}"
    if digests is not None and digests.get(file.path) != file.sha256:
        return f"{file.path} does not match its SHA-256 checksum"
    return ""


def select_partial_backups(names: Iterable[str]) -> list[str]:
    """Return the names of the partial directories left by interrupted runs."""
    return sorted(name for name in names if is_partial_backup_name(name))
