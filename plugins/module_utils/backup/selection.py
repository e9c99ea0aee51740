# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What an operator wants restored of databases, tables and roles. No I/O."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ..refusal import Refusal
from .logical import SECTION_OPTIONS

SOURCES = ("logical", "physical")
_LONGEST = 63
_TABLE = re.compile(r"^[^.]+\.[^.]+$")


@dataclass(frozen=True)
class DesiredState:
    """What to restore.

    source: a dump or a physical backup; label: of which, empty for the newest; database: what is restored, empty for the roles;
    into: the database it becomes; tables: only these (schema.table), empty for all; replace: whether what is there gives way;
    type, target, timeline and system_identifier: of a physical restore, as for restore_postgresql.yml;
    password: of the role that restores.
    """

    source: str
    database: str = ""
    into: str = ""
    label: str = ""
    kind: str = "full"
    tables: tuple[str, ...] = ()
    replace: bool = False
    type: str = "latest"
    target: str = ""
    exclusive: bool = False
    timeline: int = 0
    system_identifier: int = 0
    parallel: int = 2
    timeout: int = 3600
    password: str = field(default="", repr=False)


def parse_desired(content: Mapping[str, Any]) -> DesiredState:
    """Return the wish in plain data. Raises Refusal for what can't be."""
    unknown = sorted(set(content) - set(DesiredState.__dataclass_fields__))
    if unknown:
        raise Refusal(f"restore: {', '.join(unknown)} is unknown")
    values = {key: value for key, value in content.items() if value is not None}
    desired = DesiredState(**{**values, "tables": tuple(values.get("tables", ()))})
    if desired.source not in SOURCES:
        raise Refusal(f"restore_source {desired.source!r}: allowed are {', '.join(SOURCES)}")
    if desired.kind not in (*SECTION_OPTIONS, "globals"):
        raise Refusal(f"restore_kind {desired.kind!r}: allowed are full, schema, data, globals")
    if not desired.database and (desired.source == "physical" or desired.kind != "globals"):
        raise Refusal("restore_database is missing: name the database to restore")
    if desired.source == "physical" and desired.kind != "full":
        raise Refusal("restore_kind is for dumps only: leave it out with restore_source physical")
    if desired.source == "logical" and (desired.type != "latest" or desired.target):
        raise Refusal("a dump holds one moment: restore_type and restore_target need restore_source physical")
    if (desired.into or desired.database) in ("postgres", "template0", "template1"):
        raise Refusal(
            f"{desired.into or desired.database} is the cluster's own: restore into another database (restore_into)"
        )
    wrong = [name for name in desired.tables if not _TABLE.match(name)]
    if wrong:
        raise Refusal(f"restore_tables: {wrong[0]!r}; each is schema.table, such as public.orders")
    if desired.tables and desired.kind != "full":
        raise Refusal("restore_tables needs a full dump: restore_kind is not full")
    if len(desired.into or desired.database) > _LONGEST - 24:
        raise Refusal(
            f"restore_into {desired.into or desired.database!r} is too long: at most {_LONGEST - 24} characters"
        )
    return desired
