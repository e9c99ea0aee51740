# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Determine the restore order of a schema dump and detect schema changes. No I/O.

`pg_restore --list` prints lines like `3325; 2606 16407 CONSTRAINT public items items_pkey owner` (PrintTOCSummary in
src/bin/pg_dump/pg_backup_archiver.c, 15 to 18).
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection
from dataclasses import dataclass

# Objects that would affect replicated rows or the commands that finalize the copy.
_DEFERRED = re.compile(r"^(?:EVENT TRIGGER|TRIGGER|ROW SECURITY|COMMENT \S+ (?:EVENT )?TRIGGER) ")
_ENTRY = re.compile(r"^\d+; \d+ \d+ (?P<what>.+)$")
# pg_dump lists a policy's roles in the order of their rows in pg_authid, which changes with a password.
_POLICY_ROLES = re.compile(r"^(CREATE POLICY .*? TO )(.*?)(?= USING | WITH CHECK |;$)")


@dataclass(frozen=True)
class RestorePhases:
    """`pg_restore --use-list` entries by phase: keys (replica identities), later (after the initial sync) and last (at cutover)."""

    keys: tuple[str, ...]
    later: tuple[str, ...]
    last: tuple[str, ...]


def group_by_restore_phase(listed: str, keys: Collection[str], publication: str) -> RestorePhases:
    """Group post-data entries by restore phase.

    listed is the output of `pg_restore --list --section=post-data`. keys contains the replica identity entries without IDs
    or owners. publication names the upgrade's publication, which is excluded.
    """
    known = frozenset(keys)
    found: dict[str, list[str]] = {"keys": [], "later": [], "last": []}
    for line in listed.splitlines():
        entry = _ENTRY.match(line)
        if entry is None or ("PUBLICATION" in entry["what"] and f" {publication} " in entry["what"]):
            continue
        found[_choose_restore_phase(entry["what"], known)].append(line)
    return RestorePhases(**{name: tuple(lines) for name, lines in found.items()})


def _choose_restore_phase(what: str, keys: Collection[str]) -> str:
    """Return an entry's restore phase. Both object names and the trailing owner name may contain spaces."""
    if _DEFERRED.match(what):
        return "last"
    return "keys" if any(what[: space.start()] in keys for space in re.finditer(" ", what)) else "later"


def hash_schema_dump(dump: str, publication: str) -> str:
    """Hash a schema dump, ignoring the changes made by the upgrade itself."""
    kept = (
        _POLICY_ROLES.sub(lambda found: found[1] + ", ".join(sorted(found[2].split(", "))), line)
        for line in dump.splitlines()
        if line
        and not line.startswith(("--", "\\restrict ", "\\unrestrict "))
        and not line.endswith((" REPLICA IDENTITY FULL;", " REPLICA IDENTITY NOTHING;"))
        and publication not in line
    )
    return hashlib.sha256("\n".join(kept).encode()).hexdigest()
