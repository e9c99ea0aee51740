# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Detect upgrade blockers and objects that an upgrade would lose. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..postgresql.major_versions import Behavior, get_default_lock_units
from ..postgresql.settings import parse_library_names

# Keywords for the problems an operator can accept. Each message includes its keyword.
ACCEPTABLE = ("locks", "partitions", "schema", "slots")
# Space for pg_upgrade's working files and two copies of each database's catalogs.
BASE_BYTES = 1 << 30
BYTES_PER_DATABASE = 64 << 20
# Errors about objects that exist in every new cluster.
_HARMLESS = re.compile(r'role "[^"]+" already exists|database "(?:postgres|template1)" already exists')
_ERROR = re.compile(r"ERROR: +(?P<text>.+)")


@dataclass(frozen=True)
class CollationChange:
    """An index or partitioned table whose sort order may change in the new version."""

    database: str
    kind: str
    name: str
    bytes: int


def list_unaccepted_problems(found: Iterable[tuple[str, str]], accepted: Collection[str]) -> tuple[str, ...]:
    """Return the problems that the operator has not accepted."""
    return tuple(text for word, text in found if word not in accepted or not word)


def find_common_blockers(
    old: Mapping[str, Any], new: Mapping[str, Any], version: int, directory: str
) -> Iterator[tuple[str, str]]:
    """Yield blockers common to both methods as (accept keyword, message). The keyword is empty if the problem cannot be accepted.

    old is the result of queries.SERVER. The other arguments describe the new version: its settings and libraries,
    major version number and library directory.
    """
    if int(old["version"]) >= version:
        yield (
            "",
            f"the cluster runs PostgreSQL {old['version']} and cannot be upgraded to {version}. Set upgrade_version to a newer version",
        )
    if old["prepared"]:
        yield (
            "",
            f"there are pending prepared transactions ({', '.join(old['prepared'])}). Resolve each with "
            "COMMIT PREPARED or ROLLBACK PREPARED",
        )
    if old["tablespaces"]:
        yield (
            "",
            f"the cluster uses tablespaces {', '.join(old['tablespaces'])}. Move their tables to pg_default and drop the tablespaces",
        )
    yield from _find_database_blockers(old["databases"])
    locks, default = int(old["carried"]["max_locks_per_transaction"]), get_default_lock_units(old["version"])
    if locks != default != get_default_lock_units(version):
        yield (
            "locks",
            f"max_locks_per_transaction={locks} yields about 40% fewer locks in PostgreSQL {version}. Double it in patroni_parameters, "
            "run site.yml and update.yml, and confirm that (set upgrade_accept: locks)",
        )
    gone = sorted(set(old["set"]) - set(new["settings"]))
    if gone:
        yield (
            "",
            f"PostgreSQL {version} does not support the settings {', '.join(gone)}. Remove them from the inventory, run site.yml, "
            "then rerun the playbook",
        )
    missing = sorted(parse_library_names(old["carried"]["shared_preload_libraries"]) - set(new["libraries"]))
    if missing:
        yield (
            "",
            f"shared_preload_libraries includes {', '.join(missing)}, which cannot be found in {directory}. Add the packages for "
            f"PostgreSQL {version} to host_packages_extra, or remove the libraries from the setting",
        )


def _find_database_blockers(databases: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, str]]:
    closed = [item["name"] for item in databases if not item["open"]]
    if closed:
        yield (
            "",
            f"the databases {', '.join(closed)} do not allow connections. Run ALTER DATABASE NAME ALLOW_CONNECTIONS true, or drop them",
        )
    broken = [item["name"] for item in databases if item["limit"] == -2]
    if broken:
        yield "", f"the databases {', '.join(broken)} were only partially dropped. Run DROP DATABASE to remove them"


def find_slot_blockers(slots: Sequence[Mapping[str, Any]], version: int) -> Iterator[tuple[str, str]]:
    """Yield the logical slots that block an in-place upgrade from this major version."""
    names = [slot["name"] for slot in slots]
    if names and not Behavior.UPGRADE_KEEPS_SLOTS.applies_to(version):
        yield (
            "slots",
            f"the logical replication slots {', '.join(names)} cannot be migrated from PostgreSQL {version}. Resynchronize their consumers "
            "after the upgrade (override with upgrade_accept: slots)",
        )
        return
    lost = [slot["name"] for slot in slots if slot["lost"]]
    if lost:
        yield (
            "",
            f"the logical replication slots {', '.join(lost)} have been invalidated because required WAL was removed. Drop them",
        )
    idle = [slot["name"] for slot in slots if not slot["active"] and not slot["lost"]]
    if idle:
        yield (
            "",
            f"the logical replication slots {', '.join(idle)} are inactive, and pg_upgrade fails on unconsumed WAL. Connect their "
            "consumers, or drop the slots",
        )


def find_timescaledb_blockers(
    database: str, versions: Mapping[str, str], libraries: Collection[str], version: int
) -> Iterator[tuple[str, str]]:
    """Yield blockers caused by a database's extensions, given their versions and the new PostgreSQL version's libraries."""
    if (installed := versions.get("timescaledb")) and f"timescaledb-{installed}" not in libraries:
        yield (
            "",
            f"{database} uses TimescaleDB {installed}, which is not installed for PostgreSQL {version}. pg_upgrade needs the same "
            "TimescaleDB version in both clusters. Install matching versions, or move the data to ordinary tables and drop "
            "the extension",
        )


def estimate_disk_space(databases: int) -> int:
    """Return the disk space required in addition to the hard-linked data, in bytes."""
    return BASE_BYTES + databases * BYTES_PER_DATABASE


def find_collation_changes(
    database: str, old: Sequence[Mapping[str, Any]], new: Sequence[Mapping[str, Any]]
) -> list[CollationChange]:
    """Return the objects whose collation version changes, given the result of queries.COLLATED_OBJECTS on both servers.

    Objects missing from the new server's result are treated as changed.
    """
    now = {(item["kind"], item["name"]): item["versions"] for item in new}
    return [
        CollationChange(database, item["kind"], item["name"], item["bytes"])
        for item in old
        if item.get("outdated") or now.get((item["kind"], item["name"])) != item["versions"]
    ]


def find_partition_blockers(items: Collection[CollationChange]) -> Iterator[tuple[str, str]]:
    """Yield a problem if a collation change could leave rows in the wrong partition."""
    names = [f"{item.database}: {item.name}" for item in items if item.kind == "partitions"]
    if names:
        yield (
            "partitions",
            f"{', '.join(names)} are range-partitioned on text columns, so a sort order change in the new version could leave rows in "
            "the wrong partition. Compare the sort order first, or accept the risk (set upgrade_accept: partitions)",
        )


def find_schema_blockers(errors: str, version: int) -> Iterator[tuple[str, str]]:
    """Yield the distinct problems from restoring the old schema, as dumped by the new pg_dump, on the new server."""
    found = parse_restore_errors(errors)
    unknown = [text for text in found if "unrecognized parameter" in text]
    if unknown:
        yield (
            "",
            f"the installed PostgreSQL {version} minor release is too old to read the running server's tables "
            f"({unknown[0]}). Install a newer minor release of {version} and rerun the playbook, or use upgrade_method: logical",
        )
    elif srids := [text for text in found if text.startswith("Cannot find SRID")]:
        # findings/postgis_custom_srid_fails_pg_upgrade.sh
        yield (
            "",
            f"pg_upgrade cannot create a geography column with a user-defined SRID ({srids[0]}). Run ALTER TABLE ... ALTER COLUMN ... "
            "TYPE geography, which keeps the SRID of each value, and restore the column's type after the upgrade",
        )
    elif found:
        yield (
            "schema",
            f"PostgreSQL {version} rejected part of the schema: {'; '.join(found[:5])}. Alter or drop the affected objects, "
            "or accept that pg_upgrade may fail after the cluster is stopped (set upgrade_accept: schema)",
        )


def parse_restore_errors(errors: str) -> list[str]:
    """Return the distinct errors from a schema restore, excluding those expected on any new cluster."""
    texts = (match["text"].strip() for match in _ERROR.finditer(errors) if not _HARMLESS.search(match["text"]))
    return list(dict.fromkeys(texts))


def parse_pg_upgrade_errors(output: str) -> str:
    """Extract the errors from pg_upgrade output, omitting passed checks and server messages."""
    lines = (line for line in map(str.strip, output.splitlines()) if line and set(line) != {"-"})
    kept = (line for line in lines if not line.endswith(" ok") and not line.startswith(_IGNORED_PREFIXES))
    return " ".join(kept)[:1500]


_IGNORED_PREFIXES = (
    "Performing Consistency",
    "Performing Upgrade",
    "WARNING:",
    "DETAIL:",
    "HINT:",
    "Failure, exiting",
    "If pg_upgrade fails after this point",
    "new cluster before continuing",
)
