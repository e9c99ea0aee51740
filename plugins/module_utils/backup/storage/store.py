# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Create, read, verify and delete file-based backups on disk. Every step is safe to interrupt."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass

from ...errors import OperationError
from ...host.files.content import create_directories, fsync_path, replace_file
from . import manifest as manifests
from . import verification
from .manifest import Manifest, ManifestFile

DELETIONS = "deletions.jsonl"
# The directory and the file with the names of the relations in the WAL.
NAMES, NAMES_FILE = "names", "relations.json"


@dataclass(frozen=True)
class StoredBackup:
    """A backup directory found on disk. If its manifest is unusable, manifest is None and problems gives the reason."""

    engine: str
    label: str
    path: str
    manifest: Manifest | None
    sha256: str
    problems: tuple[str, ...]


def create_partial_backup_dir(backup_dir: str, engine: str, label: str) -> str:
    """Create the directory for a new backup and return its path, which ends in `.partial`."""
    path = os.path.join(backup_dir, engine, label + manifests.PARTIAL)
    create_directories(os.path.dirname(path), 0o750)
    os.mkdir(path)
    os.chmod(path, 0o750)
    return path


def finish_backup(partial: str, manifest: Manifest) -> str:
    """Write the manifest, publish the backup and return its final path.

    All files listed in the manifest must already have been written.
    """
    replace_file(os.path.join(partial, manifests.FILE_NAME), manifests.serialize_manifest(manifest), mode=0o640)
    return commit_backup_directory(partial)


def commit_backup_directory(partial: str) -> str:
    """Flush a complete backup to disk, then give it its final name, and return that path. Raises OSError."""
    for directory, _directories, names in os.walk(partial):
        for name in names:
            fsync_path(os.path.join(directory, name))
        fsync_path(directory)
    final = partial.removesuffix(manifests.PARTIAL)
    os.rename(partial, final)
    fsync_path(os.path.dirname(final))
    return final


def list_backup_files(directory: str) -> Iterator[str]:
    """Yield the relative paths of all files in a directory, excluding the manifest."""
    for path, directories, names in os.walk(directory):
        directories.sort()
        prefix = "" if path == directory else f"{os.path.relpath(path, directory)}/"
        yield from (prefix + name for name in sorted(names) if prefix + name != manifests.FILE_NAME)


def hash_file(path: str) -> str:
    """Return the SHA-256 of a file."""
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def build_manifest_files(directory: str) -> tuple[ManifestFile, ...]:
    """Return a manifest entry, with size and checksum, for each file in a directory."""
    return tuple(
        ManifestFile(relative, os.path.getsize(path), hash_file(path))
        for relative in list_backup_files(directory)
        for path in [os.path.join(directory, relative)]
    )


def inspect_backup(backup_dir: str, engine: str, label: str, deep: bool = False) -> StoredBackup:
    """Return a backup and its problems. With deep, also verify the checksums."""
    return inspect_backup_directory(os.path.join(backup_dir, engine, label), engine, label, deep)


def inspect_backup_directory(path: str, engine: str, label: str, deep: bool = False) -> StoredBackup:
    """Inspect the backup at path, whose directory name may differ from its label."""
    try:
        with open(os.path.join(path, manifests.FILE_NAME), encoding="utf-8") as file:
            text = file.read()
        manifest = manifests.parse_manifest(text, label)
    except FileNotFoundError:
        return StoredBackup(engine, label, path, None, "", ("manifest.json is missing",))
    except (OSError, UnicodeDecodeError, OperationError) as error:
        return StoredBackup(engine, label, path, None, "", (f"manifest.json: {error}",))
    sha256 = hashlib.sha256(text.encode()).hexdigest()
    if manifest.engine != engine:
        return StoredBackup(engine, label, path, None, sha256, (f"manifest.json: unexpected engine {manifest.engine}",))
    present = list(list_backup_files(path))
    sizes = {relative: os.path.getsize(os.path.join(path, relative)) for relative in present}
    digests = {relative: hash_file(os.path.join(path, relative)) for relative in present} if deep else None
    return StoredBackup(
        engine, label, path, manifest, sha256, tuple(manifests.find_file_problems(manifest, sizes, digests))
    )


def list_backup_labels(backup_dir: str, engine: str) -> list[str]:
    """Return the labels of an engine's finished backups, oldest first."""
    return sorted(name for name in list_backup_directories(backup_dir, engine) if manifests.is_backup_label(name))


def list_backup_directories(backup_dir: str, engine: str) -> list[str]:
    """Return the names of all of an engine's backup directories, including partial ones."""
    try:
        return sorted(os.listdir(os.path.join(backup_dir, engine)))
    except FileNotFoundError:
        return []


def list_backups(backup_dir: str, engine: str, deep: bool = False) -> Iterator[StoredBackup]:
    """Yield all backups of an engine, oldest first. Avoid keeping them, because a dump's manifest has an entry for each table."""
    return (inspect_backup(backup_dir, engine, label, deep) for label in list_backup_labels(backup_dir, engine))


def remove_partial_backups(backup_dir: str, engine: str) -> list[str]:
    """Remove an engine's partial backups and return their names. The caller must hold the engine's lock."""
    names = manifests.select_partial_backups(list_backup_directories(backup_dir, engine))
    for name in names:
        shutil.rmtree(os.path.join(backup_dir, engine, name))
    return names


def remove_backup(backup_dir: str, engine: str, label: str, reason: str, moment: str) -> None:
    """Log the deletion of a backup, then invalidate it atomically and delete it. moment is an ISO 8601 time."""
    if not manifests.is_backup_label(label):
        raise ValueError(f"{label!r} is not a label")
    path = os.path.join(backup_dir, engine, label)
    log_deletion(backup_dir, {"time": moment, "engine": engine, "label": label, "reason": reason})
    partial = path + manifests.PARTIAL
    os.rename(path, partial)
    fsync_path(os.path.dirname(path))
    shutil.rmtree(partial)


def log_deletion(backup_dir: str, event: dict[str, str]) -> None:
    """Append an event to the deletion log."""
    path = os.path.join(backup_dir, DELETIONS)
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o640)
    try:
        os.write(descriptor, (json.dumps(event) + "\n").encode())
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write_verification(backup_dir: str, record: verification.VerificationRecord) -> str:
    """Write a verification record and return its path."""
    directory = os.path.join(backup_dir, verification.DIRECTORY, record.engine)
    create_directories(directory, 0o750)
    # An off-site copy has the same label as its original, but a separate result.
    is_copy = record.engine in manifests.ENGINES and record.repository not in ("", "local")
    path = os.path.join(directory, f"{record.label}.{record.repository}.json" if is_copy else f"{record.label}.json")
    replace_file(path, verification.serialize_verification(record), mode=0o640)
    return path


def read_verifications(backup_dir: str) -> tuple[list[verification.VerificationRecord], list[str]]:
    """Return all verification records and the errors for unreadable ones."""
    records, errors = [], []
    root = os.path.join(backup_dir, verification.DIRECTORY)
    for directory, _directories, entries in os.walk(root):
        for name in sorted(entries):
            if not name.endswith(".json"):
                continue
            path = os.path.join(directory, name)
            try:
                with open(path, encoding="utf-8") as file:
                    records.append(verification.parse_verification(file.read()))
            except (OSError, UnicodeDecodeError, OperationError) as error:
                errors.append(f"{path}: {error}")
    return records, errors


@contextlib.contextmanager
def stage_backup(backup_dir: str, engine: str, label: str) -> Iterator[str]:
    """Yield the directory for a new backup, and remove it if the block raises an exception."""
    path = create_partial_backup_dir(backup_dir, engine, label)
    try:
        yield path
    except BaseException:
        shutil.rmtree(path, ignore_errors=True)
        raise
