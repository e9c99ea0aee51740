# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore the source's schema in three parts: the tables, what needs their rows, and what must not act on replicated rows."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Sequence

from ..errors import OperationError
from ..host.progress.progress_file import ProgressFile
from ..postgresql import unprivileged
from ..postgresql_upgrade.logical.schema import SchemaDump, refresh_views
from ..postgresql_upgrade.server import PostgresServer, create_temporary_directory
from . import queries
from .records import ImportRecord
from .roles import rename_roles
from .source import SourceServer

RECOPY = "To discard the copy and start over, run the playbook with import_action=copy and add recopy to import_accept"
# Post-data entries of `pg_restore --list`. Only indexes take time that depends on the data, and they name no role.
_ENTRY = r"\d+; \d+ \d+ "
_CONSTRAINT = re.compile(rf"{_ENTRY}CONSTRAINT ")
_INDEX = re.compile(rf"{_ENTRY}(INDEX|CONSTRAINT|FK CONSTRAINT|CHECK CONSTRAINT) ")
# What a materialized view can depend on. pg_dump postpones a query that relies on a primary key, and whatever uses it.
_DEFINITION = re.compile(rf"{_ENTRY}(POLICY |FUNCTION |PROCEDURE |VIEW |MATERIALIZED VIEW |RULE .* _RETURN )")
_OMITTED = re.compile(rf"{_ENTRY}((COMMENT|SECURITY LABEL) - )?(EVENT TRIGGER|PUBLICATION|SUBSCRIPTION) ")


def create_work_directory(target: PostgresServer, name: str) -> contextlib.AbstractContextManager[str]:
    """Provide an empty directory on the disk of the data directory. Raises OperationError, OSError."""
    return create_temporary_directory(os.path.join(os.path.dirname(target.data_dir), name))


def map_roles(sql: str, record: ImportRecord) -> str:
    """Return the output of pg_restore with the target's roles. Raises OperationError."""

    def find_role(name: str) -> str:
        if not record.roles.get(name):
            raise OperationError(f"The source's role {name} was not in use when the import began", RECOPY)
        return record.roles[name]

    return rename_roles(sql, find_role)


@contextlib.contextmanager
def dump_schema(
    source: SourceServer, target: PostgresServer, record: ImportRecord, jobs: int
) -> Iterator[ImportedSchema]:
    """Yield the source's current schema. Raises OperationError, OSError."""
    with create_work_directory(target, f"{record.name}.schema") as work:
        yield ImportedSchema(SchemaDump(source, target, source.database, work, into=record.name), target, record, jobs)


class ImportedSchema:
    """A dump of the source's schema. Methods raise OperationError. `keys` is that field of CONTENTS."""

    def __init__(self, dump: SchemaDump, target: PostgresServer, record: ImportRecord, jobs: int) -> None:
        self._dump, self._target, self._record, self._jobs = dump, target, record, jobs

    def create_tables(self) -> None:
        """Create empty tables without indexes."""
        with ProgressFile("Creating the tables"):
            # The next commit waits for the replicas on behalf of all these statements.
            script = map_roles(self._dump.render_pre_data_sql(), self._record)
            self._target.restore_script(script, self._record.name, synchronous_commit="local")

    def build_keys(self, keys: Sequence[str]) -> None:
        """Create the indexes with which replicated changes find their rows. It can be repeated."""
        with ProgressFile("Building the keys"):
            self._dump.restore_toc_entries(self._dump.list_restore_phases(keys).keys, self._jobs)

    def build_indexes(self, keys: Sequence[str]) -> None:
        """Create the remaining indexes and constraints in parallel, and collect statistics. It can be repeated."""
        entries = self._dump.list_restore_phases(keys).later
        with ProgressFile("Building the indexes"):
            if definitions := [*filter(_DEFINITION.match, entries)]:
                self._dump.restore_toc_entries([*filter(_CONSTRAINT.match, entries)], self._jobs)
                self._restore_once(definitions)
            self._dump.restore_toc_entries([*filter(_INDEX.match, entries)], self._jobs)
            unprivileged.analyze_tables(self._target.client, self._record.name)

    def _restore_once(self, entries: Sequence[str]) -> None:
        try:
            self._target.restore_script(f"BEGIN; {self._render(entries)}\nCOMMIT;", self._record.name, lc_messages="C")
        except OperationError as error:
            # An earlier run has committed this transaction.
            if "already exists" not in str(error):
                raise

    def render_final_sql(self) -> str:
        """Return the rest of the schema: triggers and row-level security, which would act on replicated rows, and small objects."""
        phases = self._dump.list_restore_phases(())
        entries = (*phases.later, *phases.last)
        return self._render(
            [one for one in entries if not any(kind.match(one) for kind in (_INDEX, _DEFINITION, _OMITTED))]
        )

    def _render(self, entries: Sequence[str]) -> str:
        return map_roles(self._dump.render_sql(entries), self._record)


def refresh_all_views(source: SourceServer, target: PostgresServer, database: str, names: Sequence[str]) -> None:
    """Refresh materialized views with the source's row-level security in force. Raises OperationError."""
    secured = source.query(queries.SECURED_TABLES)
    enable, disable = (
        "".join(f"ALTER TABLE {name} {verb} ROW LEVEL SECURITY;" for name in secured) for verb in ("ENABLE", "DISABLE")
    )
    with ProgressFile("Refreshing the materialized views"):
        for name in names:
            target.query(f"REFRESH MATERIALIZED VIEW {name} WITH NO DATA", database)
        # In a deadlock, the apply worker then gives way, and repeats its transaction.
        refresh_views(target, database, names, around=(f"SET LOCAL deadlock_timeout = '10s'; {enable}", disable))
