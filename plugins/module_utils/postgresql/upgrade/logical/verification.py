# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The copy proved while clients work: it has the old server's schemas and rows, and takes what comes last."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field

from ....files.content import read_text, replace_file
from ....refusal import Refusal
from .. import queries as of_server
from ..host import Host
from . import queries
from .comparing import Table, differing, tables_of
from .copy_servers import Beside
from .schema import Schema, carry_roles, fingerprint
from .traces import Traces

# How long the copy may take to have what the old server has.
CATCH_SECONDS = 60.0


@dataclass(frozen=True)
class Proved:
    """What the switch goes by, written down on the primary's host.

    horizon: from which on another change of a schema counts; tables: what questions.TABLES said of each database; follows: how many
    databases do; last: statements by database that wait until clients come; busy: tables that changed while they were compared; values
    of all sequences, statements by database, when clients have gone.
    """

    horizon: str
    tables: Mapping[str, str]
    follows: int
    last: Mapping[str, str]
    busy: tuple[Table, ...]
    values: Mapping[str, str] = field(default_factory=dict)

    @staticmethod
    def read(host: Host) -> Proved:
        """Return what was written down. Raises Refusal, OSError."""
        text = read_text(host.places.takeover)
        if not text:
            raise Refusal("the copy was not proved yet", "Run the playbook, which does so")
        data = json.loads(text)
        busy = tuple(Table(item["database"], item["name"], tuple(item["columns"])) for item in data.pop("busy"))
        return Proved(busy=busy, **data)

    def write(self, host: Host) -> None:
        """Write it down. Raises OSError."""
        replace_file(host.places.takeover, json.dumps(asdict(self)), mode=0o600)


def prove(beside: Beside, seconds: float) -> int:
    """Compare schemas, and tables for some seconds; return how many tables were not equal at any look. Raises Refusal, OSError."""
    host, old, new = beside.host, beside.host.old, beside.server
    horizon = old.ask(queries.HORIZON)
    carry_roles(old, new)
    subscribed = new.read(queries.SUBSCRIBED, "template1")
    last, tables = {}, {}
    for database in old.read(of_server.DATABASES):
        tables[database] = old.ask(queries.TABLES, database)
        if host.state["schemas"].get(database) != fingerprint(old, database):
            raise Refusal(
                f"the schema of {database} has changed since it was copied", "Run this again: it is copied anew"
            )
        last[database] = _last(beside, database) if database in subscribed else ""
    traces = Traces(old, host.state["system"])

    def catch_up() -> None:
        if not traces.wait_received(len(subscribed), CATCH_SECONDS):
            raise Refusal(
                f"the copy is behind for more than {CATCH_SECONDS:.0f} s",
                f"Run this again when it follows; {beside.log} says more",
            )

    catch_up()
    busy = differing(old, new, tables_of(old, last) if seconds else (), seconds, catch_up)
    # What is left to write at the switch is little then.
    for server in (new, old):
        server.ask("CHECKPOINT", "template1")
    Proved(horizon, tables, len(subscribed), last, tuple(busy)).write(host)
    return len(busy)


def _last(beside: Beside, database: str) -> str:
    """Return what a database gets when clients come. The new server takes it, or says now that it does not."""
    old, new = beside.host.old, beside.server
    with beside.host.work() as work:
        schema = Schema(old, new, database, work)
        script = schema.script(schema.order(old.read(queries.CONTENTS, database)["keys"]).last)
    new.ask(f"BEGIN; {script}\nROLLBACK;", database)
    return script
