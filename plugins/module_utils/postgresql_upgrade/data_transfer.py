# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Transfer the new data directory from the primary to replicas, excluding files shared with the old version.

The archive contains the catalogs, including user passwords, so it is readable only by root.
"""

from __future__ import annotations

import gzip
import io
import json
import os
import shutil
import tarfile
from collections.abc import Iterator
from typing import IO

from ..errors import OperationError
from ..host.files.privileges import run_as_directory_owner
from .hard_links import DataFile, find_hard_links, plan_replica_hard_links

MANIFEST = "shared.json"
# WAL is added separately by name. Replicas need neither the primary's slots nor the pg_upgrade logs.
_EXCLUDED = ("pg_wal", "pg_replslot", "pg_upgrade_output.d")


def list_data_files(directory: str, below: str = "") -> Iterator[DataFile]:
    """Yield the files in a data directory, excluding WAL. Raises OSError."""
    for entry in os.scandir(os.path.join(directory, below)):
        path = os.path.join(below, entry.name)
        if entry.is_dir(follow_symlinks=False):
            if path not in _EXCLUDED:
                yield from list_data_files(directory, path)
        elif entry.is_file(follow_symlinks=False):
            status = entry.stat(follow_symlinks=False)
            yield DataFile(path, status.st_ino, status.st_size)


def list_directories(directory: str) -> list[str]:
    """Return a data directory's subdirectories, parents first, omitting the contents of _EXCLUDED. Raises OSError."""
    found = (os.path.relpath(path, directory) for path, _directories, _files in os.walk(directory) if path != directory)
    return [path for path in found if path.split(os.sep)[0] not in _EXCLUDED] + ["pg_wal", "pg_replslot"]


def archive_files_for_replicas(old: str, new: str, wal: str, archive: str) -> None:
    """Archive the new files that replicas need, without the shared ones.

    wal is the name of the WAL file containing the last checkpoint. Raises OSError.
    """
    with _create_private_file(archive) as stream, run_as_directory_owner(new):
        found = list(list_data_files(new))
        shared = find_hard_links(found, list(list_data_files(old)))
        own = [file.path for file in found if file.path not in shared]
        description = {
            # Hosts may have an archive from release 0.3, so this key must not change.
            "folders": list_directories(new),
            "own": own,
            "shared": {path: [file.path, file.size] for path, file in shared.items()},
        }
        # Use the fastest compression, because the archive is created and transferred during downtime.
        with gzip.open(stream, "wb", compresslevel=1) as compressed, tarfile.open(fileobj=compressed, mode="w") as tar:
            text = json.dumps(description).encode()
            head = tarfile.TarInfo(MANIFEST)
            head.size = len(text)
            tar.addfile(head, io.BytesIO(text))
            for path in [*own, f"pg_wal/{wal}"]:
                tar.add(os.path.join(new, path), path, recursive=False)


def save_archive_on_replica(archive: str, content: bytes) -> None:
    """Save the primary's archive on a replica. Raises OSError."""
    with _create_private_file(archive) as stream:
        stream.write(content)


def build_replica_directory(archive: str, old: str, new: str) -> None:
    """Build a replica's new data directory from the archive and its old files.

    The directory is renamed into place last, so it is complete if it exists.
    Raises OSError, or OperationError if the old files do not match the primary's.
    """
    partial = f"{new}.half"
    with (
        open(archive, "rb") as stream,
        run_as_directory_owner(os.path.dirname(new)),
        gzip.open(stream) as decompressed,
        tarfile.open(fileobj=decompressed) as tar,
    ):
        head = tar.next()
        if head is None or head.name != MANIFEST:
            raise OperationError("The archive from the primary is corrupt", "Rerun the playbook")
        description = json.load(_open_tar_member(tar, head))
        shared = {path: DataFile(name, 0, size) for path, (name, size) in description["shared"].items()}
        names = plan_replica_hard_links(
            shared, frozenset(description["own"]), {file.path: file.size for file in list_data_files(old)}
        )
        if os.path.exists(partial):
            shutil.rmtree(partial)
        os.makedirs(partial, mode=0o700)
        for path in description["folders"]:
            os.mkdir(_join_path_safely(partial, path), mode=0o700)
        for member in tar:
            with (
                _open_tar_member(tar, member) as content,
                open(_join_path_safely(partial, member.name), "xb", opener=_open_owner_only_file) as file,
            ):
                shutil.copyfileobj(content, file)
        for path, name in names.items():
            os.link(_join_path_safely(old, name), _join_path_safely(partial, path))
        os.rename(partial, new)


def _create_private_file(archive: str) -> IO[bytes]:
    return os.fdopen(os.open(archive, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600), "wb")


def _open_owner_only_file(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)


def _open_tar_member(tar: tarfile.TarFile, member: tarfile.TarInfo) -> IO[bytes]:
    content = tar.extractfile(member) if member.isfile() else None
    if content is None:
        raise OperationError(
            f"The archive from the primary contains {member.name}, which is not a regular file", "Rerun the playbook"
        )
    return content


def _join_path_safely(directory: str, path: str) -> str:
    """Join a path to a directory. Raises OperationError if the result is outside the directory."""
    found = os.path.normpath(os.path.join(directory, path))
    if not found.startswith(f"{directory}/"):
        raise OperationError(f"The archive from the primary refers to {path}, which is outside the data directory")
    return found
