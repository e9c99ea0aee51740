# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reads the backups and WAL archives of a stanza from its repositories, through a function that runs pgBackRest. No I/O."""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..errors import OperationError
from . import repository, timelines
from .repository import Backup, Stanza

# Runs pgBackRest for the stanza with these arguments and returns its output. Raises OperationError.
CommandRunner = Callable[[Sequence[str]], str]
NO_STANZA = "it has no stanza"
UNREADABLE = "Check that the repository is reachable, and verify its passphrase, location and credentials in pgbackrest_repositories"
UNLISTABLE = "On SeaweedFS, a repository needs a bucket without versioning"
# Lines of the [db] and [target:file] sections of a manifest. `info` reports no sizes by database.
_DATABASE = re.compile(r'^(.+)=\{"db-id":(\d+),"db-last-system-id"', re.MULTILINE)
_DATABASE_FILE = re.compile(r'^(?:pg_data/base|pg_tblspc/\d+/[^/]+)/(\d+)/.*[{,]"size":(\d+)', re.MULTILINE)


@dataclass(frozen=True)
class BackupCatalog:
    """The contents of the repositories.

    archives is keyed by repository number and system identifier. versions maps system identifiers to major versions. errors and current
    map repository numbers to their read errors and their current system identifiers. segment_paths has the same keys as archives, and
    maps the names of the segments to their paths in the repository.
    """

    backups: tuple[Backup, ...] = ()
    archives: Mapping[tuple[int, int], timelines.Archive] = field(default_factory=dict)
    versions: Mapping[int, str] = field(default_factory=dict)
    errors: Mapping[int, str] = field(default_factory=dict)
    current: Mapping[int, int] = field(default_factory=dict)
    segment_paths: Mapping[tuple[int, int], Mapping[str, str]] = field(default_factory=dict)

    def merge_wal_archives(self, system_identifier: int) -> timelines.Archive:
        """Return the timelines of a system identifier, merged across all repositories."""
        return timelines.merge_wal_archives(
            found for key, found in self.archives.items() if key[1] == system_identifier
        )

    def describe_unreadable_repository(self) -> str:
        """Return the error of the first repository that cannot be read, or an empty string. A missing stanza is not such an error."""
        unreadable = ((number, text) for number, text in self.errors.items() if not text.startswith(NO_STANZA))
        return next((f"Cannot read repository {number}: {text}" for number, text in unreadable), "")

    def find_last_archive_time(self, number: int) -> float:
        """Return the Unix time at which a repository last received a WAL segment, or 0 if it has none."""
        found = (line for key, archive in self.archives.items() if key[0] == number for line in archive.values())
        return max((moment for line in found for moment in line.segments.values()), default=0)


def read_repository_info(run: CommandRunner, stanza: str, number: int) -> Stanza:
    """Return `pgbackrest info` for one repository. Raises OperationError if it is unreadable, for which pgBackRest itself exits 0."""
    found = repository.parse_pgbackrest_info(
        run([f"--repo={number}", "--log-level-console=error", "--output=json", "info"]), stanza
    )
    if found.repository_errors:
        # With a wrong passphrase, the message quotes the bytes that decryption produced.
        lines = "".join(found.repository_errors.values()).splitlines()
        raise OperationError(" ".join(line.strip() for line in lines if line.isascii() and line.isprintable())[:400])
    return found


def read_catalog(run: CommandRunner, stanza: str, numbers: Iterable[int]) -> BackupCatalog:
    """Return the contents of the given repositories. An error in one does not prevent reading the others."""
    backups: list[Backup] = []
    archives: dict[tuple[int, int], timelines.Archive] = {}
    versions: dict[int, str] = {}
    errors: dict[int, str] = {}
    current: dict[int, int] = {}
    segment_paths: dict[tuple[int, int], dict[str, str]] = {}
    for number in numbers:
        try:
            found = read_repository_info(run, stanza, number)
            if found.uninitialized_repositories:
                raise OperationError(f"{NO_STANZA} '{stanza}'")
            for system, (wal, paths) in _read_wal_archives(run, found, number).items():
                archives[number, system], segment_paths[number, system] = wal, paths
        except OperationError as error:
            errors[number] = str(error)
            continue
        backups += found.backups
        current[number] = found.current
        versions.update(found.systems)
    return BackupCatalog(tuple(backups), archives, versions, errors, current, segment_paths)


def list_tablespaces(run: CommandRunner, backup: Backup) -> list[str]:
    """Return the directories of the tablespaces in a backup. Raises OperationError."""
    options = [f"--repo={backup.repository}", f"--set={backup.label}", "--log-level-console=error", "--output=json"]
    (stanza,) = json.loads(run([*options, "info"]))
    return [entry["destination"] for found in stanza["backup"] for entry in found.get("tablespace") or []]


def measure_databases(run: CommandRunner, stanza: str, backup: Backup) -> dict[int, tuple[str, int]]:
    """Return the name and the size in bytes of each database in a backup, by OID. Raises OperationError."""
    path = f"backup/{stanza}/{backup.label}/backup.manifest"
    manifest = run([f"--repo={backup.repository}", "--log-level-console=error", "repo-get", path])
    sizes: Counter[int] = Counter()
    for match in _DATABASE_FILE.finditer(manifest):
        sizes[int(match[1])] += int(match[2])
    return {int(oid): (name, sizes[int(oid)]) for name, oid in _DATABASE.findall(manifest)}


def list_directory(run: CommandRunner, number: int, path: str, *, recurse: bool = False) -> dict[str, Any]:
    """Return the `type` and `time` of the entries in a directory of a repository, by relative path. Raises OperationError."""
    options = [f"--repo={number}", "--log-level-console=error", "--output=json"]
    listing = json.loads(run([*options, *["--recurse"] * recurse, "repo-ls", path]))
    # On a versioned bucket, SeaweedFS 4.18 answers HEAD for a directory, and pgBackRest 2.55.1 then lists nothing in it.
    if listing.pop(".", {}).get("type") == "file":
        raise OperationError(
            f"The object store reports the directory {path} as a file, so no restore can be planned", UNLISTABLE
        )
    return dict(listing)


def _read_wal_archives(
    run: CommandRunner, stanza: Stanza, number: int
) -> dict[int, tuple[timelines.Archive, dict[str, str]]]:
    options, root = [f"--repo={number}", "--log-level-console=error"], f"archive/{stanza.name}"
    listing = list_directory(run, number, root, recurse=True)
    # A system identifier has several directories if the stanza was upgraded away from it and back.
    systems = stanza.archive_directories
    files: dict[int, dict[str, float]] = {system: {} for system in systems.values()}
    paths: dict[int, dict[int, str]] = defaultdict(dict)
    segments: dict[int, dict[str, str]] = defaultdict(dict)
    for path, entry in listing.items():
        system, name = systems.get(path.partition("/")[0]), path.rpartition("/")[2]
        if system is not None and entry["type"] == "file":
            files[system][name] = entry["time"]
            if timeline := timelines.parse_history_file_name(name):
                paths[system][timeline] = f"{root}/{path}"
            else:
                segments[system][name.partition("-")[0]] = f"{root}/{path}"
    archives: dict[int, tuple[timelines.Archive, dict[str, str]]] = {}
    for system, times in files.items():
        histories: dict[int, tuple[timelines.TimelineFork, ...]] = {}
        for timeline, path in sorted(paths[system].items(), reverse=True):
            if not any(fork.timeline == timeline for forks in histories.values() for fork in forks):
                histories[timeline] = timelines.parse_timeline_history(run([*options, "repo-get", path]))
        archives[system] = timelines.build_wal_archive_index(times, histories), segments[system]
    return archives
