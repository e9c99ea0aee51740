# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Which files two versions of a cluster share after `pg_upgrade --link`, and what a replica makes of its own. No I/O.

Tables and indexes are the same files in both data directories. A replica that has replayed all WAL holds the same tables and
indexes under the old names, so only the other files, catalogs mostly, have to come from the primary.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from ...refusal import Refusal

# base/5/16384, its further segments base/5/16384.1, and the forks base/5/16384_fsm, _vm, _init.
_RELATION = re.compile(r"^(?P<relation>.*/\d+)(?P<fork>_(?:fsm|vm|init))?(?:\.\d+)?$")
# What a server makes anew where it is missing.
_MAPS = ("_fsm", "_vm")


@dataclass(frozen=True)
class File:
    """A file of a data directory. path: below it; number: its inode; size in bytes."""

    path: str
    number: int
    size: int


def links(new: Collection[File], old: Collection[File]) -> dict[str, File]:
    """Return the files that both directories share: the name in the old one by that in the new one."""
    known = {file.number: file for file in old}
    return {file.path: known[file.number] for file in new if file.number in known}


def for_replica(shared: Mapping[str, File], own: Collection[str], here: Mapping[str, int]) -> dict[str, str]:
    """Return which of its old files a replica links under which new name.

    Parameters: shared, of links() on the primary; own, files that only the new directory has; here, the replica's old files and
    their sizes. Raises Refusal where its files are not those of the primary.
    """
    found = {}
    for path, file in shared.items():
        match = _RELATION.match(path)
        relation, fork = (match["relation"], match["fork"]) if match else (path, None)
        size = here.get(file.path)
        if size is None:
            # Unlogged tables have no rows on a replica, which makes them from their empty fork.
            if fork in _MAPS or f"{relation}_init" in own:
                continue
            raise Refusal(f"{file.path} is missing")
        # The primary enlarges files by empty pages that WAL does not tell; what is longer here was cut there.
        if size > file.size and fork not in _MAPS:
            raise Refusal(f"{file.path} has {size} bytes, {file.size} on the primary")
        found[path] = file.path
    return found
