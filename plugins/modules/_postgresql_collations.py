#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rebuild the indexes whose collation has changed."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_collations
short_description: Rebuild the indexes whose collation has changed
author: The holdfast.persistence authors (@holdfast)
description:
  - Compares the collation versions in the catalogs with those of the installed libraries, rebuilds the affected indexes, and records the
    new versions.
  - Indexes are rebuilt concurrently unless they back an exclusion constraint. The module does nothing on a replica.
extends_documentation_fragment:
  - holdfast.persistence.postgresql
"""

EXAMPLES = r"""
# Private module.
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.postgresql.admin_session import DATABASES, LOGIN_OPTIONS, AdminSession, open_admin_session
from ..module_utils.postgresql.objects import SqlChange
from ..module_utils.postgresql.sql import quote_identifier
from ..module_utils.postgresql.unprivileged import build_owner_search_path_sql
from ..module_utils.postgresql_upgrade import queries

# An interrupted rebuild leaves an invalid index with one of these suffixes (PostgreSQL manual, "Rebuilding Indexes Concurrently").
INDEX = """
SELECT indisexclusion AS exclusion, NOT indisvalid AND relname ~ '_cc(new|old)[0-9]*$' AS leftover
FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indexrelid = %s::text::regclass"""


def rebuild_indexes(module: AnsibleModule, session: AdminSession, database: str) -> None:
    """Rebuild the outdated indexes of a database, and record the new versions. Raises OperationError."""
    outdated = [item for item in session.query(queries.COLLATED_OBJECTS)[0]["sorted"] if item["outdated"]]
    for name in (item["name"] for item in outdated if item["kind"] == "index"):
        (index,) = session.query(INDEX, name)
        how = "" if index["exclusion"] else "CONCURRENTLY"
        verb, command = ("drop", "DROP") if index["leftover"] else ("rebuild", "REINDEX")
        session.query(build_owner_search_path_sql(name))
        session.apply_changes([SqlChange(f"{verb} {name} in {database}", f"{command} INDEX {how} {name}")])
        session.query("RESET search_path")
    if partitioned := [item["name"] for item in outdated if item["kind"] == "partitions"]:
        module.warn(
            f"{', '.join(partitioned)} in {database} are range-partitioned on text columns, and the sort order may have changed."
            " The recorded collation version was not updated. See docs/runbooks/drift.md."
        )
        return
    stale = session.query(queries.STALE_COLLATIONS)[0]["stale"]
    statements = [f"ALTER COLLATION {name} REFRESH VERSION" for name in stale["collations"]]
    if stale["database"]:
        statements.append(f"ALTER DATABASE {quote_identifier(database)} REFRESH COLLATION VERSION")
    if statements:
        session.apply_changes([SqlChange(f"record the collation versions of {database}", "; ".join(statements))])


def reindex_all_databases(module: AnsibleModule, changes: list[str]) -> None:
    """Process every database if the server is a primary. Raises OperationError."""
    with open_admin_session(module.params, "postgres", changes) as session:
        databases = session.query(f"SELECT datname FROM ({DATABASES}) AS open WHERE NOT pg_is_in_recovery()")
    for row in databases:
        with open_admin_session(module.params, row["datname"], changes, module.check_mode) as session:
            rebuild_indexes(module, session, row["datname"])


def main() -> None:
    """Run the module."""
    module = AnsibleModule(argument_spec=LOGIN_OPTIONS, supports_check_mode=True)
    changes: list[str] = []
    try:
        reindex_all_databases(module, changes)
    except OperationError as error:
        module.fail_json(msg=str(error), changed=bool(changes))
    module.exit_json(
        changed=bool(changes), changes=changes, diff={"prepared": "".join(f"{line}\n" for line in changes)}
    )


if __name__ == "__main__":
    main()
