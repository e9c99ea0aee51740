# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Roles and schemas on their way to the new version.

Roles come by the new version's pg_dumpall, which knows that 16 and later refuse grants whose giver has lost the right to give them. Schemas
come by the old version's pg_dump: it alone knows what the minor release of its server keeps in the catalogs (17.12's pg_attver, which
18.6 refuses), and its output is meant for newer servers (PostgreSQL's manual, pg_dump, "Notes").
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from ....files.rights import rights_of
from ....refusal import Refusal
from .. import prerequisites, steps
from ..server import Server
from . import contents, queries, settings

# What a server says of something that is there.
_MADE = re.compile(r"already exists|multiple primary keys")


def carry_roles(old: Server, new: Server) -> None:
    """Give the new server the roles of the old one, with their passwords. Raises Refusal."""
    text = new.run("pg_dumpall", *old.reach(), "--globals-only")
    reported = new.hear("psql", "--no-psqlrc", "--quiet", *new.reach("template1"), given=text)
    # Roles that are there get what has changed by the statements after them.
    if errors := [text for text in prerequisites.said(reported) if not _MADE.search(text)]:
        raise Refusal(f"PostgreSQL {new.version} does not take all roles: {'; '.join(errors[:5])}")


def fingerprint(old: Server, database: str) -> str:
    """Return what differs where the schema of a database has changed, or a table is another one. Raises Refusal."""
    text = old.run("pg_dump", *old.reach(), _named(database), "--schema-only", "--create")
    return f"{contents.fingerprint(text, steps.COPY)} {old.ask(queries.TABLES, database)}"


class Schema:
    """The schema of one database, dumped into a folder that the servers' user may enter. Raises Refusal."""

    def __init__(self, old: Server, new: Server, database: str, work: str) -> None:
        self._new, self._database, self._work = new, database, work
        self._file = os.path.join(work, "schema.dump")
        old.run(
            "pg_dump",
            *old.reach(),
            _named(database),
            "--schema-only",
            "--create",
            "--format=custom",
            f"--file={self._file}",
        )

    def make_database(self) -> None:
        """Make the database with its tables, without indexes. Raises Refusal."""
        # Nobody is connected to another database for long while this runs.
        through = self._through("template1" if self._database != "template1" else "postgres")
        self._new.run("pg_restore", *through, "--exit-on-error", "--create", "--section=pre-data", self._file)

    def refused(self) -> list[str]:
        """Make all of it in a server that nobody needs; return what that refuses. Raises Refusal."""
        template = self._database in ("postgres", "template1")
        through = self._through(self._database if template else "postgres")
        return prerequisites.said(
            self._new.hear("pg_restore", *through, *([] if template else ["--create"]), self._file)
        )

    def order(self, keys: Sequence[str]) -> contents.Order:
        """Return when the rest comes. keys: of contents.order(). Raises Refusal."""
        listed = self._new.run("pg_restore", "--list", "--section=post-data", self._file)
        return contents.order(listed, keys, steps.COPY)

    def add(self, lines: Sequence[str], jobs: int) -> None:
        """Restore parts of it, but those that a killed run has made already. Raises Refusal with what the server refuses."""
        if not lines:
            return
        reported = self._new.hear(
            "pg_restore", *self._through(self._database), self._use(lines), f"--jobs={jobs}", self._file
        )
        if errors := [text for text in prerequisites.said(reported) if not _MADE.search(text)]:
            raise Refusal(
                f"PostgreSQL {self._new.version} does not take all of {self._database}: {'; '.join(errors[:5])}"
            )

    def script(self, lines: Sequence[str]) -> str:
        """Return parts of it as statements. Raises Refusal."""
        return self._new.run("pg_restore", self._use(lines), "--file=-", self._file) if lines else ""

    def _use(self, lines: Sequence[str]) -> str:
        path = os.path.join(self._work, "list")
        with rights_of(self._work), open(path, "w", encoding="utf-8") as stream:
            stream.writelines(f"{line}\n" for line in lines)
        return f"--use-list={path}"

    def _through(self, database: str) -> list[str]:
        return [*self._new.reach(), _named(database)]


def _named(database: str) -> str:
    """Return the option for a database whose name may look like a connection string."""
    return f"--dbname={settings.conninfo({'dbname': database})}"
