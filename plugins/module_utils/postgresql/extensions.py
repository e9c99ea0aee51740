# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The extensions that the collection installs by name, and the statements that create and update them. No I/O.

Sources: Debian 13's packages, each extension's README, and "Additional Supplied Modules" in the PostgreSQL manual.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from .objects import Entry, SqlChange
from .sql import quote_identifier


@dataclass(frozen=True)
class Extension:
    """Installation requirements for an extension."""

    # VERSION is the PostgreSQL major version.
    packages: Sequence[str] = ()
    preload: str = ""
    parameters: Mapping[str, str] = field(default_factory=dict)
    # Added to max_worker_processes.
    workers: int = 0
    schema: str = ""
    # Granted to the database's owner when the extension is created.
    privileges: Sequence[str] = ()
    # A stateless extension stores no data and ships no update scripts, so it is updated by recreating it.
    stateless: bool = False
    majors: range = range(100)


_CONTRIB = """
amcheck autoinc bloom btree_gin btree_gist citext cube dblink dict_int dict_xsyn earthdistance file_fdw fuzzystrmatch hstore
insert_username intagg intarray isn lo ltree moddatetime pageinspect pg_buffercache pg_freespacemap pg_prewarm pg_surgery pg_trgm
pg_visibility pg_walinspect pgcrypto pgrowlocks pgstattuple plpgsql postgres_fdw refint seg sslinfo tablefunc tcn tsm_system_rows
tsm_system_time unaccent uuid-ossp xml2
"""
CATALOG: Mapping[str, Extension] = {
    **dict.fromkeys(_CONTRIB.split(), Extension()),
    **dict.fromkeys(("adminpack", "old_snapshot"), Extension(majors=range(17))),
    "pg_logicalinspect": Extension(majors=range(18, 100)),
    "pg_stash_advice": Extension(majors=range(19, 100)),
    # Utility statements would be stored with their literals, including passwords.
    "pg_stat_statements": Extension([], "pg_stat_statements", {"pg_stat_statements.track_utility": "off"}),
    "vector": Extension(["postgresql-VERSION-pgvector"]),
    **dict.fromkeys(
        ("postgis", "postgis_raster", "postgis_topology"),
        Extension(["postgresql-VERSION-postgis-3", "postgresql-VERSION-postgis-3-scripts"]),
    ),
    # One launcher plus the default timescaledb.max_background_workers.
    "timescaledb": Extension(["postgresql-VERSION-timescaledb"], "timescaledb", workers=17),
    "pg_cron": Extension(
        ["postgresql-VERSION-cron"],
        "pg_cron",
        # By default a job connects over TCP without a password, which pg_hba.conf rejects.
        {"cron.use_background_workers": "on"},
        # One launcher plus the default cron.max_running_jobs.
        workers=6,
        privileges=["USAGE ON SCHEMA cron"],
    ),
    "pgaudit": Extension(["postgresql-VERSION-pgaudit"], "pgaudit", stateless=True),
    "pg_partman": Extension(
        ["postgresql-VERSION-partman"],
        schema="partman",
        privileges=["ALL ON SCHEMA partman", "ALL ON ALL TABLES IN SCHEMA partman"],
    ),
    "pg_repack": Extension(["postgresql-VERSION-repack"], stateless=True),
}
INSTALLED_QUERY = """
SELECT extname, extnamespace::regnamespace::text AS schema, extversion, default_version,
  CASE WHEN extversion <> default_version THEN EXISTS (
  SELECT FROM pg_extension_update_paths(extname) WHERE source = extversion AND target = default_version AND path IS NOT NULL)
  END AS has_path
FROM pg_extension LEFT JOIN pg_available_extensions ON name = extname"""
# An extension's script runs as the superuser with its schema on the search_path, where an application's overload can be a better match
# than the intended function. Trusted extensions are written to withstand that ("Security Considerations for Extensions" in the manual).
# The parameters are the name of the extension and its schema in CATALOG.
OVERLOADS_QUERY = """
WITH routines AS (
  SELECT oid::regprocedure::text AS signature, proname AS name, pronamespace AS namespace, proowner AS owner FROM pg_proc
  UNION ALL SELECT oid::regoperator::text, oprname, oprnamespace, oprowner FROM pg_operator
), superusers AS (SELECT oid FROM pg_roles WHERE rolsuper)
SELECT signature FROM pg_available_extensions a JOIN pg_available_extension_versions v ON (v.name, version) = (a.name, default_version)
  LEFT JOIN pg_extension ON extname = a.name, routines r JOIN pg_namespace n ON n.oid = namespace
WHERE a.name = %s AND NOT trusted AND (n.oid = extnamespace OR nspname = coalesce(v.schema, nullif(%s, ''), 'public')
    OR n.oid IN (SELECT extnamespace FROM pg_extension WHERE extname = ANY (requires))
    OR nspname = 'public' AND requires IS NOT NULL)
  AND owner NOT IN (TABLE superusers) AND r.name IN (SELECT name FROM routines WHERE owner IN (TABLE superusers))
ORDER BY 1"""


def needs_unloaded_library(name: str, not_loaded: Collection[str]) -> bool:
    """Return whether an extension needs a library that is declared but not loaded. An unknown one may need any unknown library."""
    if name in CATALOG:
        return (CATALOG[name].preload or name) in not_loaded
    return bool(set(not_loaded) - {one.preload for one in CATALOG.values()})


def plan_extension_changes(
    database: Entry, installed: Sequence[Entry], not_loaded: Collection[str]
) -> Iterator[SqlChange]:
    """Yield the changes that create or update a database's extensions. installed is the result of INSTALLED_QUERY."""
    rows = {row["extname"]: row for row in installed}
    for name in database.get("extensions") or ():
        extension, row, quoted = CATALOG.get(name, Extension()), rows.get(name), quote_identifier(name)
        subject = f"extension {name} in {database['name']}"
        if needs_unloaded_library(name, not_loaded):
            continue
        if not row:
            yield SqlChange(
                f"create {subject}", "; ".join(_build_create_statements(quoted, extension, database.get("owner")))
            )
        elif row["has_path"]:
            yield SqlChange(f"update {subject} to {row['default_version']}", f"ALTER EXTENSION {quoted} UPDATE")
        elif row["has_path"] is False and extension.stateless:
            sql = f"DROP EXTENSION {quoted}; CREATE EXTENSION {quoted} SCHEMA {row['schema']}"
            yield SqlChange(f"update {subject} to {row['default_version']}", sql)


def list_update_warnings(database: Entry, installed: Sequence[Entry]) -> Iterator[str]:
    """Yield a warning for each declared extension that cannot be updated to the version of its package."""
    for row in installed:
        name = row["extname"]
        declared = name in (database.get("extensions") or ())
        if declared and row["has_path"] is False and not CATALOG.get(name, Extension()).stateless:
            yield (
                f"The extension {name} in {database['name']} remains at version {row['extversion']}, because its package has no"
                f" update path to {row['default_version']}."
            )


def _build_create_statements(quoted: str, extension: Extension, owner: str | None) -> Iterator[str]:
    schema = extension.schema or "public"
    yield f"CREATE SCHEMA IF NOT EXISTS {schema}"
    # An earlier extension's CASCADE may have created it. With CASCADE, a schema in the control file takes precedence.
    yield f"CREATE EXTENSION IF NOT EXISTS {quoted} SCHEMA {schema} CASCADE"
    if owner:
        yield from (f"GRANT {privilege} TO {quote_identifier(owner)}" for privilege in extension.privileges)
