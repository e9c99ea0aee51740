# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The copy of each database: its schema, then its rows by the servers themselves, then its indexes. The copy follows from then on.

A copy under way needs nobody but the two servers. A run that was killed finds it as it is now, and does what is left.
"""

from __future__ import annotations

import shutil
import time
from typing import Any

from ....progress.note import Note
from ....progress.work import BYTES
from ....refusal import Refusal
from ...sql import identifier, literal
from .. import after, steps
from .. import queries as of_server
from . import prerequisites as needs
from . import queries, settings
from .copy_servers import Beside
from .schema import Schema, carry_roles, fingerprint
from .traces import UNSUBSCRIBE, Traces

POLL_SECONDS = 1.0
# Connections break and come again; what fails so often does not heal by itself.
FAILURES = 5
# A disk that fills up would take the old server with it.
LEAST_FREE = 1 << 30


class Copying:
    """The databases of the old server on their way into the new one, on the primary's host. Every method raises Refusal and OSError."""

    def __init__(self, beside: Beside, jobs: int) -> None:
        self._beside, self._jobs = beside, jobs
        self._host, self._old, self._new = beside.host, beside.host.old, beside.server
        self._traces = Traces(self._old, self._host.state["system"])

    def copy(self) -> bool:
        """Copy what is not there yet, or has another schema by now; return whether there was something."""
        carry_roles(self._old, self._new)
        databases = self._old.read(of_server.DATABASES)
        for database in set(self._new.read(of_server.DATABASES, "template1")) - set(databases):
            self._drop(database)
        self._host.save(schemas={name: found for name, found in self._noted("schemas").items() if name in databases})
        # The others are made through template1.
        for database in sorted(databases, key=lambda name: name != "template1"):
            self._begin(database)
        self._wait()
        for database in databases:
            self._index(database)
            self._fill_views(database)
        if not steps.reached(self._host.state, steps.PREPARED):
            after.statistics(self._new, self._jobs, carried=False)
            self._host.save(reached=steps.PREPARED)
            return True
        return False

    def _noted(self, name: str) -> dict[str, Any]:
        return self._host.state.get(name, {})

    def _without(self, name: str, database: str) -> dict[str, Any]:
        return {known: found for known, found in self._noted(name).items() if known != database}

    def _begin(self, database: str) -> None:
        """Make a database with its tables, and let the servers copy the rows."""
        found = fingerprint(self._old, database)
        contents = self._old.read(queries.CONTENTS, database)
        tables = needs.sent(contents)
        slot = f"{steps.COPY}_{contents['number']}"
        if self._noted("schemas").get(database) == found and self._is_there(database, slot if tables else ""):
            return
        noted = {name: self._without(name, database) for name in ("schemas", "indexed")}
        self._host.save(**noted, reached=steps.PLANNED)
        self._drop(database)
        self._traces.remove(database)
        with self._host.work() as work:
            schema = Schema(self._old, self._new, database, work)
            schema.make_database()
            schema.add(schema.order(contents["keys"]).keys, self._jobs)
        # From here on the database is the one that was noted: its subscription says that the rows are on their way.
        self._host.save(schemas={**noted["schemas"], database: found})
        if not tables:
            return
        if filled := self._new.read(queries.FILLED, database):
            self._new.ask(f"TRUNCATE {', '.join(filled)}", database)
        self._traces.publish(database, tables, needs.keyless(contents))
        self._subscribe(database, slot)

    def _is_there(self, database: str, slot: str) -> bool:
        """Return whether a database was made, and with a slot follows."""
        if not slot:
            return database in self._new.read(of_server.DATABASES, "template1")
        return database in self._new.read(queries.SUBSCRIBED, "template1") and self._traces.keeps(slot)

    def _subscribe(self, database: str, slot: str) -> None:
        """Let the servers copy the rows. Waits until transactions that have begun before are over."""
        where = {"host": self._old.socket_dir, "port": str(self._old.port), "user": self._old.user, "dbname": database}
        options = f"slot_name = {literal(slot)}, streaming = on"
        with Note(f"Waiting until transactions in {database} that have begun before are over"):
            self._new.ask(
                f"CREATE SUBSCRIPTION {steps.COPY} CONNECTION {literal(settings.conninfo(where))} "
                f"PUBLICATION {steps.COPY} WITH ({options})",
                database,
            )

    def _drop(self, database: str) -> None:
        """Drop a database of the copy, if it is there."""
        if database not in self._new.read(of_server.DATABASES, "template1"):
            return
        if database in self._new.read(queries.SUBSCRIBED, "template1"):
            self._new.ask(UNSUBSCRIBE, database)
        # A template can't be dropped, nor the database that one is connected to.
        drop = f"UPDATE pg_database SET datistemplate = false WHERE datname = {literal(database)};"
        through = "postgres" if database == "template1" else "template1"
        self._new.ask(f"{drop} DROP DATABASE {identifier(database)} WITH (FORCE)", through)

    def _wait(self) -> None:
        """Wait until all rows are there."""
        databases = self._new.read(queries.SUBSCRIBED, "template1")
        total = float(self._old.ask(queries.SIZE))
        with Note(f"Copying the data to PostgreSQL {self._new.version}", unit=BYTES, total=total) as note:
            before: int | None = None
            while True:
                found = [self._new.read(queries.COPYING, database) for database in databases]
                left, failures = (sum(item[name] for item in found) for name in ("left", "failures"))
                if not left:
                    return
                before = failures if before is None else before
                self._refuse_stuck(failures - before)
                note.publish(min(total, float(self._new.ask(queries.SIZE, "template1"))), note=f"{left} tables left")
                time.sleep(POLL_SECONDS)

    def _refuse_stuck(self, failures: int) -> None:
        """Raise Refusal where the copy does not come to its end by itself. failures: since this run looks."""
        free = shutil.disk_usage(self._new.data_dir).free
        if free < LEAST_FREE:
            self._host.new.stop()
            raise Refusal(
                f"{self._new.data_dir} has only {free >> 20} MiB free, so the copy was stopped",
                "Free space, then run this again",
            )
        if lost := self._traces.lost():
            raise Refusal(
                f"the old server no longer has WAL that the copy needs ({lost}), as it keeps max_slot_wal_keep_size",
                "Raise that in patroni_parameters, run site.yml, then this again: what lacks WAL is copied anew",
            )
        if failures >= FAILURES:
            errors = "; ".join(self._beside.errors()[-3:])
            raise Refusal(f"the copy does not get further: {errors}", f"{self._beside.log} says more")

    def _index(self, database: str) -> None:
        """Build what is left of a schema when all rows are there, but for what comes last."""
        if self._noted("indexed").get(database):
            return
        contents = self._old.read(queries.CONTENTS, database)
        with self._host.work() as work, Note(f"Building the indexes of {database}"):
            schema = Schema(self._old, self._new, database, work)
            order = schema.order(contents["keys"])
            # Where no rows come from the other server, nothing has to wait for clients.
            schema.add([*order.later, *([] if needs.sent(contents) else order.last)], self._jobs)
        self._host.save(indexed={**self._noted("indexed"), database: True})

    def _fill_views(self, database: str) -> None:
        """Fill materialized views that the old server has filled. Some read others."""
        wanted = set(self._old.read(queries.CONTENTS, database)["views"])
        while left := sorted(wanted & set(self._new.read(queries.EMPTY_VIEWS, database))):
            errors = []
            for name in left:
                try:
                    self._new.ask(f"REFRESH MATERIALIZED VIEW {name}", database)
                except Refusal as error:
                    errors.append(str(error))
            if len(errors) == len(left):
                raise Refusal(f"materialized views of {database} can't be filled: {errors[0]}")
