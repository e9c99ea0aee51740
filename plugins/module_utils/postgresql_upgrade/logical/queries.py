# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""SQL queries for both servers in a logical upgrade. No I/O.

Sources: PostgreSQL manual, versions 15 to 18, "Logical Replication" and "System Catalogs".
"""

from __future__ import annotations

from ..stages import COPY_NAME

# Relations created by initdb have lower OIDs (FirstNormalObjectId in access/transam.h).
_OWN = "c.oid >= 16384 AND c.relpersistence <> 't'"

# Types without an equality operator, which prevent row matching in keyless tables. lookup_type_cache in utils/cache/typcache.c
# requires a default btree or hash operator class for the type or a binary-coercible one.
_INCOMPARABLE = """
  SELECT t.oid FROM pg_type t WHERE t.typtype = 'b' AND t.typcategory <> 'A' AND NOT EXISTS (
    SELECT FROM pg_opclass o JOIN pg_am m ON m.oid = o.opcmethod AND m.amname IN ('btree', 'hash')
    WHERE o.opcdefault AND (o.opcintype = t.oid OR o.opcintype IN (
      SELECT casttarget FROM pg_cast WHERE castsource = t.oid AND castmethod = 'b' AND castcontext = 'i')))"""

# key: whether the table has a replica identity. computed: whether that includes a generated column, which is not replicated.
# PostgreSQL 18 rejects updates in that case even with REPLICA IDENTITY FULL. scanned: whether the copy has no key to find a row with.
# keys: the identifying indexes, named as in `pg_restore --list`.
CONTENTS = f"""
WITH incomparable AS ({_INCOMPARABLE})
SELECT json_build_object(
  'number', (SELECT oid::bigint FROM pg_database WHERE datname = current_database()),
  'tables', (SELECT coalesce(json_agg(json_build_object(
      'name', format('%I.%I', n.nspname, c.relname), 'logged', c.relpersistence = 'p', 'bytes', pg_table_size(c.oid),
      'identity', c.relreplident,
      'key', c.relreplident = 'f' OR pg_get_replica_identity_index(c.oid) IS NOT NULL,
      'computed', EXISTS (SELECT FROM pg_index i JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = ANY (i.indkey)
                          WHERE i.indexrelid = pg_get_replica_identity_index(c.oid) AND a.attgenerated <> '')
        OR current_setting('server_version_num')::int >= 180000 AND pg_get_replica_identity_index(c.oid) IS NULL
          AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped),
      'scanned', pg_get_replica_identity_index(c.oid) IS NULL
        AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate),
      'incomparable', (SELECT coalesce(json_agg(quote_ident(a.attname) ORDER BY a.attnum), '[]')
                       FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
                       WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND EXISTS (
                         SELECT FROM incomparable u WHERE u.oid IN (t.oid, t.typbasetype) OR t.typcategory = 'A' AND u.oid = t.typelem)))
      ORDER BY n.nspname, c.relname), '[]')
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'r' AND {_OWN}),
  'keys', (SELECT coalesce(json_agg(CASE WHEN k.oid IS NULL THEN concat_ws(' ', 'INDEX', n.nspname, x.relname)
                                    ELSE concat_ws(' ', 'CONSTRAINT', n.nspname, c.relname, k.conname) END), '[]')
    FROM pg_index i JOIN pg_class c ON c.oid = i.indrelid JOIN pg_class x ON x.oid = i.indexrelid
    JOIN pg_namespace n ON n.oid = c.relnamespace
    LEFT JOIN pg_constraint k ON k.conindid = x.oid AND k.conrelid = c.oid AND k.contype <> 'f'
    WHERE c.relkind = 'r' AND (i.indisprimary OR i.indisreplident) AND {_OWN}),
  'views', (SELECT coalesce(json_agg(format('%I.%I', n.nspname, c.relname)), '[]')
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'm' AND c.relispopulated),
  'objects', (SELECT count(*) FROM pg_largeobject_metadata),
  'subscriptions', (SELECT coalesce(json_agg(subname ORDER BY subname), '[]') FROM pg_subscription
                    WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database()))
)"""

# Excludes slots and connections used by the copy or by table synchronization.
_OTHERS = rf"NOT starts_with({{0}}, '{COPY_NAME}') AND {{0}} !~ '^pg_\d+_sync_'"
# The old server's replication capacity and its use by other consumers.
CAPACITY = f"""
SELECT json_build_object(
  'wal_level', current_setting('wal_level'),
  'statement_timeout', current_setting('statement_timeout'),
  'transaction_timeout', coalesce(nullif(current_setting('transaction_timeout', true), ''), '0'),
  'max_replication_slots', current_setting('max_replication_slots')::int,
  'max_wal_senders', current_setting('max_wal_senders')::int,
  'slots', (SELECT count(*) FROM pg_replication_slots WHERE {_OTHERS.format("slot_name")}),
  'senders', (SELECT count(*) FROM pg_stat_replication WHERE {_OTHERS.format("application_name")}),
  'template', (SELECT to_json(d) FROM pg_database d WHERE datname = 'template0'),
  'encoding', (SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname = 'template0')
)"""

SIZE = "SELECT coalesce(sum(pg_database_size(oid)), 0) FROM pg_database"

# Tables populated by CREATE EXTENSION on the new server.
POPULATED_TABLES = f"""
SELECT coalesce(json_agg(format('%I.%I', n.nspname, c.relname)), '[]')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'r' AND {_OWN} AND pg_relation_size(c.oid) > 0"""

# For a row `t` of pg_stat_subscription_stats. PostgreSQL 19 has renamed the column.
SYNC_ERRORS = "coalesce(to_jsonb(t) ->> 'sync_table_error_count', to_jsonb(t) ->> 'sync_error_count')::bigint"
# Initial sync progress for a database: remaining tables and error count.
SYNC_PROGRESS = f"""
SELECT json_build_object(
  'left', (SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'),
  'failures', (SELECT coalesce(sum(t.apply_error_count + {SYNC_ERRORS}), 0) FROM pg_stat_subscription_stats t
               JOIN pg_subscription s ON s.oid = t.subid JOIN pg_database d ON d.oid = subdbid AND datname = current_database()))"""

SUBSCRIBED = f"""
SELECT coalesce(json_agg(datname), '[]') FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid WHERE subname = '{COPY_NAME}'"""

EMPTY_VIEWS = """
SELECT coalesce(json_agg(format('%I.%I', n.nspname, c.relname)), '[]')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'm' AND NOT c.relispopulated"""

SEQUENCES = """
SELECT format('%I.%I', n.nspname, c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'S' AND c.relpersistence <> 't'"""
# Returns the statement that gives the sequence on another server its current value, if it exists there.
SETVAL = "SELECT format('SELECT pg_catalog.setval(pg_catalog.to_regclass(%L), %s, %L);', {literal}, last_value, is_called) FROM {name}"

# Hash of table identities. Recreating a table or column, or swapping table names, breaks replication even if the resulting DDL
# is identical. VACUUM FULL, TRUNCATE and ANALYZE do not affect the hash.
TABLES_HASH = f"""
SELECT hashtextextended(coalesce(string_agg(concat_ws(' ', c.oid, n.nspname, c.relname, (
    SELECT string_agg(a.xmin::text, ' ' ORDER BY a.attnum) FROM pg_attribute a WHERE a.attrelid = c.oid)), ',' ORDER BY c.oid), '')
  COLLATE "C", 0)::text
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'r' AND {_OWN}"""

# Like TABLES_HASH, but unaffected by the privileges and options of columns.
COLUMNS_HASH = TABLES_HASH.replace("a.xmin::text", "concat_ws(' ', attname, atttypid, atttypmod, attgenerated)")

# Lower bound for the IDs of all open and future transactions.
HORIZON = "SELECT pg_snapshot_xmin(pg_current_snapshot())::text"


def build_ddl_detection_query(horizon: str, tables: str, *, includes_roles: bool = True) -> str:
    """Return a query that detects role or schema changes since HORIZON and TABLES_HASH ran, and data that cannot be replicated.

    Temporary tables are ignored. Only a superuser can run the query if it includes roles.
    """
    # Frozen rows keep their xmin, which can appear to be in the future after wraparound.
    new = f"age(x.xmin) BETWEEN 0 AND age('{int(horizon)}'::xid8::xid)"
    on_tables = {
        "pg_attrdef": "adrelid",
        "pg_constraint": "conrelid",
        "pg_index": "indrelid",
        "pg_policy": "polrelid",
        "pg_rewrite": "ev_class",
        "pg_sequence": "seqrelid",
        "pg_trigger": "tgrelid",
    }
    parts = [
        f"EXISTS (SELECT FROM {catalog} x JOIN pg_class c ON c.oid = x.{column} AND c.relpersistence <> 't' WHERE {new})"
        for catalog, column in on_tables.items()
    ]
    others = ("pg_enum", "pg_proc", *(("pg_auth_members", "pg_authid") if includes_roles else ()))
    parts += [f"EXISTS (SELECT FROM {catalog} x WHERE {new})" for catalog in others]
    parts += [f"EXISTS (SELECT FROM {view})" for view in ("pg_largeobject_metadata", "pg_prepared_xacts")]
    parts.append(f"({TABLES_HASH}) <> '{int(tables)}'")
    return f"SELECT {' OR '.join(parts)}"


# Sort columns by name, because inherited tables can have a different column order in the copy.
COLUMNS = """
SELECT coalesce(json_object_agg(format('%I.%I', n.nspname, c.relname), (
    SELECT coalesce(json_agg(quote_ident(attname) ORDER BY attname), '[]') FROM pg_attribute
    WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)), '{}')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'r' AND c.relpersistence <> 't' AND c.oid >= 16384"""

# Pin the settings that affect text output, and cancel the query if the client disconnects.
CHECKSUM_SETTINGS = {
    "datestyle": "ISO,YMD",
    "timezone": "UTC",
    "lc_monetary": "C",
    "client_connection_check_interval": "500ms",
}


def build_checksum_query(table: str, columns: list[str]) -> str:
    """Return a query for a table's row count and order-independent checksum. Names must already be quoted."""
    row = f"ROW({', '.join(columns)})::text" if columns else "''"
    return f"SELECT concat_ws(' ', count(*), sum(hashtextextended({row} COLLATE \"C\", 0))) FROM ONLY {table}"


# A transaction with an ID makes the WAL writer flush up to this position, and only flushed WAL is sent.
END_OF_WAL = "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint, txid_current()"
# The position up to which all transactions have been applied. A keepalive sets latest_end_lsn. received_lsn is set before its message
# is applied (LogicalRepApplyLoop in replication/logical/worker.c), so it vouches only for earlier positions.
APPLIED_POSITION = """
SELECT max(greatest(latest_end_lsn - '0/0', received_lsn - '0/0' - 1))::bigint
FROM pg_stat_subscription WHERE subname = '{name}' AND relid IS NULL"""
# For statements that contain a password.
UNLOGGED_SESSION = {
    "log_statement": "none",
    "log_min_duration_statement": "-1",
    "log_min_error_statement": "panic",
    "pg_stat_statements.track_utility": "off",
    "track_activities": "off",
}
