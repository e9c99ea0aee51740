# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse the output of `pgbackrest info --output=json`. No I/O."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from ..errors import OperationError

# Status codes for a stanza that has not been created: its directory, archive.info or backup.info is missing.
_MISSING = frozenset({1, 3})
_NO_BACKUP = 2
# pgBackRest does not wait for a lock that another command holds.
LOCK_ERROR = "unable to acquire lock"


@dataclass(frozen=True)
class Backup:
    """One backup in one repository.

    start and stop are Unix times, and the LSNs are byte offsets. stop_timeline is that of the last WAL segment. size is the
    database size and stored is the size in the repository, both in bytes. annotations are the key-value pairs set at backup time.
    """

    label: str
    kind: str
    repository: int
    start: int
    stop: int
    start_lsn: int
    stop_lsn: int
    stop_timeline: int
    system_identifier: int
    size: int
    stored: int
    faulty: bool
    prior: str = ""
    annotations: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Stanza:
    """A stanza across all repositories. statuses maps repository numbers to pgBackRest's status code and message."""

    name: str
    statuses: dict[int, tuple[int, str]]
    backups: tuple[Backup, ...]
    # The system identifier of each directory below archive/STANZA, such as 17-1. Meaningful only if one repository was read.
    archive_directories: Mapping[str, int]
    # The system identifier whose WAL and backups the stanza accepts now.
    current: int = 0
    # The major version of each system identifier.
    systems: Mapping[int, str] = field(default_factory=dict)

    def has_older_major_version(self, version: str) -> bool:
        """Return whether the stanza's current cluster has a lower major version."""
        return self.current in self.systems and float(self.systems[self.current]) < float(version)

    @property
    def uninitialized_repositories(self) -> list[int]:
        """Numbers of the repositories in which the stanza does not exist."""
        return sorted(number for number, (code, _text) in self.statuses.items() if code in _MISSING)

    @property
    def repository_errors(self) -> dict[int, str]:
        """pgBackRest's error message for each unusable repository."""
        usable = {0, _NO_BACKUP} | _MISSING
        return {number: text for number, (code, text) in self.statuses.items() if code not in usable}


def parse_pgbackrest_info(text: str, name: str) -> Stanza:
    """Parse the output of `pgbackrest --stanza=name info --output=json`. Raises OperationError."""
    try:
        # With a wrong passphrase, pgBackRest 2.55 quotes decrypted bytes without escaping them.
        stanzas = [entry for entry in json.loads(text, strict=False) if entry["name"] == name]
        if len(stanzas) != 1:
            raise OperationError(f"pgBackRest reported {len(stanzas)} stanzas named {name} instead of one")
        entry = stanzas[0]
        identities = {(item["repo-key"], item["id"]): int(item["system-id"]) for item in entry.get("db", [])}
        return Stanza(
            name=name,
            statuses={
                item["key"]: (item["status"]["code"], item["status"]["message"]) for item in entry.get("repo", [])
            },
            backups=tuple(_parse_backup(item, identities) for item in entry.get("backup", [])),
            archive_directories={
                item["id"]: identities.get((item["database"]["repo-key"], item["database"]["id"]), 0)
                for item in entry.get("archive", [])
            },
            current=identities[max(identities)] if identities else 0,
            systems={int(item["system-id"]): item["version"] for item in entry.get("db", [])},
        )
    except (ValueError, KeyError, TypeError) as error:
        raise OperationError(
            f"Cannot parse the pgBackRest output ({type(error).__name__}: {error}): {text[:200]!r}"
        ) from error


def has_current_full_backup(text: str) -> bool:
    """Return whether the output of `info` for one stanza and repository has a full backup on the newest archived timeline."""
    (stanza,) = json.loads(text, strict=False)
    # Each stanza-upgrade starts a new archive, even for a system identifier that the stanza had before.
    archive: dict = max(stanza["archive"], key=lambda one: one["database"]["id"], default={})
    return bool(archive.get("max")) and any(
        backup["type"] == "full"
        and backup["database"]["id"] == archive["database"]["id"]
        and parse_timeline(backup["archive"]["start"]) == parse_timeline(archive["max"])
        for backup in stanza["backup"]
    )


def _parse_backup(item: dict, identities: dict[tuple[int, int], int]) -> Backup:
    repository = item["database"]["repo-key"]
    lsn = item.get("lsn") or {}
    return Backup(
        label=item["label"],
        kind=item["type"],
        repository=repository,
        start=int(item["timestamp"]["start"]),
        stop=int(item["timestamp"]["stop"]),
        start_lsn=parse_lsn(lsn["start"]),
        stop_lsn=parse_lsn(lsn["stop"]),
        stop_timeline=parse_timeline(item["archive"]["stop"]),
        system_identifier=identities.get((repository, item["database"]["id"]), 0),
        size=int(item["info"]["size"]),
        stored=int(item["info"]["repository"].get("delta") or 0),
        faulty=bool(item.get("error")),
        prior=item.get("prior") or "",
        annotations=dict(item.get("annotation") or {}),
    )


def parse_lsn(text: str) -> int:
    """Convert an LSN such as 0/3000028 to a byte offset. Raises ValueError."""
    match = re.fullmatch("([0-9a-fA-F]{1,8})/([0-9a-fA-F]{1,8})", text)
    if not match:
        raise ValueError(
            f"{text!r} is not an LSN. Expected two hexadecimal numbers separated by a slash, such as 0/3000028"
        )
    return (int(match[1], 16) << 32) + int(match[2], 16)


def format_lsn(position: int) -> str:
    """Format a byte offset as an LSN."""
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"


def parse_timeline(segment: str) -> int:
    """Return the timeline in the name of a WAL segment. Raises ValueError."""
    return int(segment[:8], 16)


def compute_segment_end_lsn(segment: str) -> int:
    """Return the byte offset of the end of a 16 MiB WAL segment, given its name. Raises ValueError."""
    # The name consists of the timeline, the upper 32 bits of the LSN, and the segment number within that range.
    return (int(segment[8:16], 16) << 32) + ((int(segment[16:24], 16) + 1) << 24)


def find_newest_backup(backups: Iterable[Backup]) -> Backup | None:
    """Return the most recently completed backup without errors, or None."""
    return max((item for item in backups if not item.faulty), key=lambda item: item.stop, default=None)


def explain_unusable_backup(stanza: Stanza, system_identifier: int, timeline: int) -> str:
    """Return the reason a replica cannot be created from the newest backup, or an empty string.

    A backup from a different timeline may be past the point at which the primary's history diverged, in which case the replica could
    never stream from the primary. After a failover or a restore, this method is available again once a new backup has been taken.
    """
    backup = find_newest_backup(stanza.backups)
    if backup is None:
        return "there is no backup"
    if backup.system_identifier != system_identifier:
        return (
            f"the newest backup {backup.label} belongs to cluster {backup.system_identifier}, not {system_identifier}"
        )
    if backup.stop_timeline != timeline:
        return (
            f"the newest backup {backup.label} is on timeline {backup.stop_timeline}, but the primary is on {timeline}"
        )
    return ""
