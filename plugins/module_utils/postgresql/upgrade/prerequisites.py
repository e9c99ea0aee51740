# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What prevents an upgrade, or is lost by it, from what both versions say. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..settings import library_names

# What an operator may accept, by the word that stands in the problem.
ACCEPTABLE = ("partitions", "schema", "slots")
# From this version on pg_upgrade carries logical slots.
CARRIES_SLOTS = 17
# Catalogs of each database, twice, and what pg_upgrade writes beside them.
ROOM_BYTES = 1 << 30
ROOM_OF_DATABASE = 64 << 20
# What a server says of things that every new cluster has.
_HARMLESS = re.compile(r'role "[^"]+" already exists|database "(?:postgres|template1)" already exists')
_ERROR = re.compile(r"ERROR: +(?P<text>.+)")


@dataclass(frozen=True)
class Moved:
    """An index, or the partitions of a table, whose order may be another one in the new version."""

    database: str
    kind: str
    name: str
    bytes: int


def problems(old: Mapping[str, Any], new: Mapping[str, Any], version: int, folder: str) -> Iterator[tuple[str, str]]:
    """Give what prevents an upgrade in place: what prevents any, and slots. Parameters and result are those of of_any_way()."""
    yield from of_any_way(old, new, version, folder)
    yield from _slots(old["slots"], int(old["version"]))


def unaccepted(found: Iterable[tuple[str, str]], accepted: Collection[str]) -> tuple[str, ...]:
    """Return the problems that the operator has not accepted."""
    return tuple(text for word, text in found if word not in accepted or not word)


def of_any_way(old: Mapping[str, Any], new: Mapping[str, Any], version: int, folder: str) -> Iterator[tuple[str, str]]:
    """Give what prevents any upgrade, each with the word by which it can be accepted, empty where it can't.

    Parameters: old, answer to questions.SERVER; new, the settings and libraries of the new version; version, the new one;
    folder of the new version's libraries.
    """
    if int(old["version"]) >= version:
        yield (
            "",
            f"the cluster has PostgreSQL {old['version']}, and the target is {version}: name a newer one by upgrade_version",
        )
    if old["prepared"]:
        yield (
            "",
            f"prepared transactions are open ({_list(old['prepared'])}): end each by COMMIT PREPARED or ROLLBACK PREPARED",
        )
    if old["tablespaces"]:
        yield (
            "",
            f"there are the tablespaces {_list(old['tablespaces'])}: move their tables to pg_default, and drop the tablespaces",
        )
    yield from _databases(old["databases"])
    gone = sorted(set(old["set"]) - set(new["settings"]))
    if gone:
        yield (
            "",
            f"PostgreSQL {version} does not know the settings {_list(gone)}: take them out of the inventory, run site.yml, then this again",
        )
    missing = sorted(library_names(old["carried"]["shared_preload_libraries"]) - set(new["libraries"]))
    if missing:
        yield (
            "",
            f"shared_preload_libraries has {_list(missing)}, which {folder} lacks: install the packages for PostgreSQL {version} by "
            "host_packages_extra, or take them out of the setting",
        )


def _databases(databases: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, str]]:
    closed = [item["name"] for item in databases if not item["open"]]
    if closed:
        yield (
            "",
            f"the databases {_list(closed)} allow no connections: ALTER DATABASE NAME ALLOW_CONNECTIONS true, or drop them",
        )
    broken = [item["name"] for item in databases if item["limit"] == -2]
    if broken:
        yield "", f"the databases {_list(broken)} were dropped halfway: DROP DATABASE ends that"


def _slots(slots: Sequence[Mapping[str, Any]], version: int) -> Iterator[tuple[str, str]]:
    names = [slot["name"] for slot in slots]
    if names and version < CARRIES_SLOTS:
        yield (
            "slots",
            f"the logical replication slots {_list(names)} do not come along from PostgreSQL {version}: let their consumers begin anew "
            "afterwards (accept: slots)",
        )
        return
    lost = [slot["name"] for slot in slots if slot["lost"]]
    if lost:
        yield "", f"the logical replication slots {_list(lost)} have lost their WAL: drop them"
    idle = [slot["name"] for slot in slots if not slot["active"] and not slot["lost"]]
    if idle:
        yield (
            "",
            f"nobody reads the logical replication slots {_list(idle)}, and pg_upgrade refuses WAL that was not read: connect their "
            "consumers, or drop them",
        )


def of_extensions(
    database: str, versions: Mapping[str, str], libraries: Collection[str], version: int
) -> Iterator[tuple[str, str]]:
    """Yield what a database's extensions prevent, given their versions and the libraries of the new PostgreSQL version."""
    if (installed := versions.get("timescaledb")) and f"timescaledb-{installed}" not in libraries:
        yield (
            "",
            f"{database} has TimescaleDB {installed}, which the packages for PostgreSQL {version} lack, and pg_upgrade needs the same "
            "TimescaleDB version on both sides: install a version that supports both, or move the data to ordinary tables and drop it",
        )


def room_needed(databases: int) -> int:
    """Return how many bytes an upgrade writes beside the data, which it shares."""
    return ROOM_BYTES + databases * ROOM_OF_DATABASE


def moved(database: str, old: Sequence[Mapping[str, Any]], new: Sequence[Mapping[str, Any]]) -> list[Moved]:
    """Return what is sorted by another version of a collation in the new server: answers to questions.SORTED of both.

    What the new server did not tell may have moved.
    """
    now = {(item["kind"], item["name"]): item["versions"] for item in new}
    return [
        Moved(database, item["kind"], item["name"], item["bytes"])
        for item in old
        if item.get("outdated") or now.get((item["kind"], item["name"])) != item["versions"]
    ]


def partitioned(items: Collection[Moved]) -> Iterator[tuple[str, str]]:
    """Give the problem of rows that may belong to another partition afterwards."""
    names = [f"{item.database}: {item.name}" for item in items if item.kind == "partitions"]
    if names:
        yield (
            "partitions",
            f"{_list(names)} are partitioned by ranges of text, whose order may be another one in the new version: rows would be in "
            "the wrong partition. Compare their order before, or accept it (accept: partitions)",
        )


def rehearsed(errors: str, version: int) -> Iterator[tuple[str, str]]:
    """Give what the new server said to the schema of the old one, as its own pg_dump has it, each message once."""
    found = said(errors)
    unknown = [text for text in found if "unrecognized parameter" in text]
    if unknown:
        yield (
            "",
            f"PostgreSQL {version} here is of an older release round than the server that runs, and can't read its tables "
            f"({unknown[0]}): install a newer minor release of {version}, then run this again, or copy the data (upgrade_way: logical)",
        )
    elif srids := [text for text in found if text.startswith("Cannot find SRID")]:
        # findings/postgis_custom_srid_fails_pg_upgrade.sh
        yield (
            "",
            f"pg_upgrade cannot create a geography column with a user-defined SRID ({srids[0]}): run ALTER TABLE ... ALTER COLUMN ... "
            "TYPE geography, which keeps the SRID of each value, and restore the column's type after the upgrade",
        )
    elif found:
        yield (
            "schema",
            f"PostgreSQL {version} does not take the whole schema: {'; '.join(found[:5])}. Change what it names, or drop it "
            "(accept: schema, if pg_upgrade may find out in the stop)",
        )


def said(errors: str) -> list[str]:
    """Return the errors that a server gave to a schema, each once, without those that every new cluster gives."""
    texts = (match["text"].strip() for match in _ERROR.finditer(errors) if not _HARMLESS.search(match["text"]))
    return list(dict.fromkeys(texts))


def refused(output: str) -> str:
    """Return what pg_upgrade found wrong, without the checks that passed and what servers say on the way."""
    kept = []
    for line in output.splitlines():
        text = line.strip()
        if not text or text.endswith(" ok") or set(text) == {"-"} or text.startswith(_CHATTER):
            continue
        kept.append(text)
    return " ".join(kept)[:1500]


_CHATTER = (
    "Performing Consistency",
    "Performing Upgrade",
    "WARNING:",
    "DETAIL:",
    "HINT:",
    "Failure, exiting",
    "If pg_upgrade fails after this point",
    "new cluster before continuing",
)


def _list(names: Collection[str]) -> str:
    return ", ".join(names)
