# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Verify that the data of every extension in a restored database is readable.

Recovery, pg_amcheck and pg_checksums all succeed without an extension's files. Reading a value of its types does not.
"""

from __future__ import annotations

from ...errors import OperationError
from ...formatting import shorten_error
from ...postgresql import unprivileged
from ..storage.verification import DrillCheck
from .temporary_instance import TemporaryInstance

# For each extension: whether its files are installed, and a table's OID and a query for each of its configuration tables and for each
# column that has one of its types, also through an array or a domain.
_EXTENSIONS = """
WITH RECURSIVE types (extension, type) AS (
  SELECT refobjid, objid FROM pg_depend WHERE classid = 'pg_type'::regclass AND deptype = 'e'
  UNION SELECT extension, t.oid FROM types JOIN pg_type t ON type IN (t.typelem, t.typbasetype)
)
SELECT json_agg(json_build_object(
  'name', extname,
  'installed', extname IN (SELECT name FROM pg_available_extensions),
  'queries', ARRAY(
    SELECT json_build_array(c.oid, format('SELECT %1$I::text FROM ONLY %2$s WHERE %1$I IS NOT NULL', attname, attrelid::regclass))
    FROM types JOIN pg_attribute ON atttypid = type JOIN pg_class c ON c.oid = attrelid
    WHERE extension = e.oid AND relkind IN ('r', 'm') AND relispopulated AND relpersistence <> 't' AND NOT attisdropped
    UNION ALL SELECT json_build_array(oid, format('SELECT t::text FROM %s t', oid::regclass))
    FROM pg_class WHERE oid = ANY (extconfig) AND relkind = 'r'
  )) ORDER BY extname)
FROM pg_extension e WHERE extname <> 'plpgsql'
"""
# Queries per transaction. Each locks a table and its indexes, and the lock table holds only a few thousand.
_BATCH_SIZE = 100
_REMEDY = "Add the extension to patroni_databases, or add its package to host_packages_extra on the backup host. Then run site.yml"


def check_extensions(server: TemporaryInstance, database: str) -> list[DrillCheck]:
    """Return a check for each extension of a database. Raises OperationError if the database cannot be queried."""
    checks = []
    # The same role reads every batch, so that the superuser reads none if the database has an application.
    role = server.client.fetch_value(unprivileged.TemporaryRoleScope("true").app_role_query, database) or ""
    for extension in server.client.fetch_value(_EXTENSIONS, database) or ():
        name, queries = f"extension {extension['name']} in {database}", extension["queries"]
        if not extension["installed"]:
            checks.append(DrillCheck(name, False, f"The extension is not installed on this host. {_REMEDY}"))
            continue
        try:
            for start in range(0, len(queries), _BATCH_SIZE):
                tables, batch = zip(*queries[start : start + _BATCH_SIZE], strict=True)
                script = "".join(f"SELECT max(length(v)) FROM ({query} LIMIT 100) q (v);\n" for query in batch)
                unprivileged.query_read_only(server.client, script, database, f"c.oid IN ({', '.join(tables)})", role)
            checks.append(DrillCheck(name, True, f"read {len(queries)} columns and tables"))
        except OperationError as error:
            checks.append(DrillCheck(name, False, f"{shorten_error(error)}. {_REMEDY}"))
    return checks
