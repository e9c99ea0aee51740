# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A database's schema as pg_dump has it: what of it comes when, and whether it is still the same. No I/O.

Lines of `pg_restore --list` read `3325; 2606 16407 CONSTRAINT public items items_pkey owner` (PrintTOCSummary of
src/bin/pg_dump/pg_backup_archiver.c, 15 to 18).
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection
from dataclasses import dataclass

# What would act on rows that come from the other server, or on the commands that end the copy.
_ACTS = re.compile(r"^(?:EVENT TRIGGER|TRIGGER|ROW SECURITY|COMMENT \S+ (?:EVENT )?TRIGGER) ")
_ENTRY = re.compile(r"^\d+; \d+ \d+ (?P<what>.+)$")


@dataclass(frozen=True)
class Order:
    """Lines for `pg_restore --use-list`. keys: by which rows are found again; later: when all rows are there; last: when clients come."""

    keys: tuple[str, ...]
    later: tuple[str, ...]
    last: tuple[str, ...]


def order(listed: str, keys: Collection[str], publication: str) -> Order:
    """Return in which order the parts of a schema after its tables are restored.

    Parameters: listed, what `pg_restore --list --section=post-data` printed; keys, entries by which rows are found again, without number
    and owner; publication, that of the copy itself, which stays out.
    """
    known = frozenset(keys)
    found: dict[str, list[str]] = {"keys": [], "later": [], "last": []}
    for line in listed.splitlines():
        entry = _ENTRY.match(line)
        if entry is None or ("PUBLICATION" in entry["what"] and f" {publication} " in entry["what"]):
            continue
        found[_when(entry["what"], known)].append(line)
    return Order(**{name: tuple(lines) for name, lines in found.items()})


def _when(what: str, keys: Collection[str]) -> str:
    """Return at which time an entry is restored. Names may have spaces, as its owner at the end."""
    if _ACTS.match(what):
        return "last"
    return "keys" if any(what[: space.start()] in keys for space in re.finditer(" ", what)) else "later"


def fingerprint(dump: str, publication: str) -> str:
    """Return what differs where a schema has changed, and not by what the copy itself needs of the old database."""
    kept = (
        line
        for line in dump.splitlines()
        if line
        and not line.startswith(("--", "\\restrict ", "\\unrestrict "))
        and not line.endswith((" REPLICA IDENTITY FULL;", " REPLICA IDENTITY NOTHING;"))
        and publication not in line
    )
    return hashlib.sha256("\n".join(kept).encode()).hexdigest()
