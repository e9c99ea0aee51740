# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""An upgrade of a restored backup, beside the cluster: whether it works on all of the data, and how long it takes."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from ...refusal import Refusal
from ..reader import essential_libraries
from . import after, prerequisites, queries
from .planning import run_upgrade
from .server import PORT, Server, make_cluster

# Stops, starts and what goes between hosts, which one host alone does not show.
REST_SECONDS = 10.0


@dataclass(frozen=True)
class Rehearsal:
    """What took how long, in seconds. indexes: how many were sorted anew."""

    upgrade: float
    sort: float
    indexes: int

    @property
    def stop(self) -> float:
        """How long clients will wait, estimated."""
        return self.upgrade + self.sort + REST_SECONDS


def rehearse(old: Server, new: Server, probes: Sequence[Mapping[str, str]], jobs: int) -> Rehearsal:
    """Upgrade a server that runs apart from everybody, and ask the new version for its data. Raises Refusal.

    new: its data directory does not exist yet. probes: queries that must each return true, with their database.
    """
    reported = old.read(queries.SERVER)
    if reported["version"] >= new.version:
        raise Refusal(
            f"the backup has PostgreSQL {reported['version']}, and the target is {new.version}: name a newer one by upgrade_version"
        )
    databases = old.read(queries.DATABASES)
    sorted_before = {database: old.read(queries.SORTED, database) for database in databases}
    old.stop()
    work = os.path.dirname(new.data_dir)
    make_cluster(old.control(), new, {})
    carried = {**reported["carried"], "shared_preload_libraries": essential_libraries(new.bin_dir)}
    begun = time.monotonic()
    run_upgrade(old, new, carried, work, jobs)
    upgraded = time.monotonic()
    server = replace(new, socket_dir=work, port=PORT)
    server.start(carried, os.path.join(work, "new.log"))
    try:
        moved = [
            {"database": item.database, "name": item.name}
            for database in databases
            for item in prerequisites.moved(database, sorted_before[database], server.read(queries.SORTED, database))
            if item.kind == "index"
        ]
        started = time.monotonic()
        after.sort_anew(server, moved, jobs)
        done = time.monotonic()
        failed = [
            probe["query"] for probe in probes if server.ask(probe["query"], probe.get("database", "postgres")) != "t"
        ]
        if failed:
            raise Refusal(f"the upgraded data did not answer these probes with true: {'; '.join(failed)}")
    finally:
        server.stop()
    return Rehearsal(upgraded - begun, done - started, len(moved))
