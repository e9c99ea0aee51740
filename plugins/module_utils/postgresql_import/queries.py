# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The SQL of an import, apart from what it shares with the logical upgrade. No I/O.

Sources: PostgreSQL manual, versions 13 to 18, "Logical Replication" and "System Catalogs".
"""

from __future__ import annotations

_RELATIONS = "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid >= 16384 AND c.relpersistence <> 't'"
_NAMES = "SELECT coalesce(json_agg(format('%I.%I', n.nspname, c.relname) ORDER BY n.nspname, c.relname), '[]')"
_IN_EXTENSION = "EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')"

# What the source's account may do, and what the database needs from the target. Amazon RDS grants replication through a role.
SOURCE = f"""
SELECT json_build_object(
  'version', current_setting('server_version_num')::int / 10000, 'is_replica', pg_is_in_recovery(), 'account', current_user,
  'bytes', pg_database_size(d.oid), 'wal_level', current_setting('wal_level'),
  'may_replicate', r.rolsuper OR r.rolreplication
    OR EXISTS (SELECT FROM pg_roles WHERE rolname = 'rds_replication' AND pg_has_role(oid, 'MEMBER')),
  'may_subscribe', r.rolsuper
    OR EXISTS (SELECT FROM pg_roles WHERE rolname IN ('pg_create_subscription', 'rds_superuser') AND pg_has_role(oid, 'USAGE')),
  'owns_database', pg_has_role(d.datdba, 'USAGE'),
  'free_slots', current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots),
  'free_senders', current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_stat_replication),
  'superusers', (SELECT coalesce(json_agg(rolname), '[]') FROM pg_roles WHERE rolsuper),
  'publications', (SELECT coalesce(json_agg(pubname ORDER BY pubname), '[]') FROM pg_publication),
  'event_triggers', (SELECT coalesce(json_agg(evtname ORDER BY evtname), '[]') FROM pg_event_trigger c WHERE NOT {_IN_EXTENSION}),
  'extensions', (SELECT json_agg(extname ORDER BY extname) FROM pg_extension),
  'extension_tables', ({_NAMES} FROM {_RELATIONS} AND c.relkind = 'r' AND {_IN_EXTENSION}),
  'extension_data', ({_NAMES} FROM {_RELATIONS} AND c.relkind = 'r' AND c.oid IN (SELECT unnest(extconfig) FROM pg_extension)),
  'not_owned', ({_NAMES} FROM {_RELATIONS} AND c.relkind IN ('r', 'p', 'S') AND NOT {_IN_EXTENSION}
    AND NOT (pg_has_role(c.relowner, 'USAGE') AND has_schema_privilege(n.oid, 'USAGE'))),
  'not_permitted', ({_NAMES} FROM {_RELATIONS} AND c.relkind = 'r' AND pg_has_role(c.relowner, 'USAGE')
    AND NOT (has_table_privilege(c.oid, 'SELECT') AND has_table_privilege(c.oid, 'UPDATE, DELETE, TRUNCATE'))),
  'protected_users', (SELECT coalesce(json_agg(DISTINCT rolname), '[]') FROM pg_stat_activity a JOIN pg_roles u ON u.oid = usesysid
    WHERE a.datid = d.oid AND NOT (u.rolsuper OR pg_has_role(u.oid, 'USAGE') OR pg_has_role('pg_signal_backend', 'USAGE'))),
  'large_object_roles', (SELECT coalesce(json_agg(rolname), '[]') FROM pg_roles WHERE oid IN (
    SELECT lomowner FROM pg_largeobject_metadata UNION SELECT grantee FROM pg_largeobject_metadata, aclexplode(lomacl))),
  'filtered', ({_NAMES} FROM {_RELATIONS} AND c.relrowsecurity AND c.relforcerowsecurity AND NOT (r.rolsuper OR r.rolbypassrls)),
  'locales', (SELECT coalesce(json_agg(DISTINCT collcollate), '[]') FROM pg_collation WHERE collprovider = 'c' AND (oid >= 16384
    OR oid IN (SELECT attcollation FROM pg_attribute UNION SELECT typcollation FROM pg_type)))
) FROM pg_database d, pg_roles r WHERE datname = current_database() AND rolname = current_user"""

# The source has no client certificate. pg_hba.conf can exempt its temporary role through this group.
REVERSE_GROUP = "holdfast_reverse"
CREATE_REVERSE_GROUP = f"DO 'BEGIN CREATE ROLE {REVERSE_GROUP}; EXCEPTION WHEN duplicate_object THEN END'"
DROP_UNUSED_REVERSE_GROUP = f"""DO $$BEGIN
  IF NOT EXISTS (SELECT FROM pg_auth_members WHERE roleid = to_regrole('{REVERSE_GROUP}')) THEN DROP ROLE IF EXISTS {REVERSE_GROUP}; END IF;
END$$"""

TARGET = f"""
SELECT json_build_object(
  'admits_source', EXISTS (SELECT FROM pg_hba_file_rules WHERE type <> 'local' AND auth_method <> 'reject'
    AND user_name && ARRAY['all', '+{REVERSE_GROUP}'] AND coalesce(options::text, '') !~ 'clientcert'),
  'version', current_setting('server_version_num')::int / 10000,
  'wal_level', current_setting('wal_level'),
  'roles', (SELECT json_object_agg(rolname, rolsuper) FROM pg_roles),
  'extensions', (SELECT json_agg(name) FROM pg_available_extensions),
  'is_synchronous', current_setting('synchronous_standby_names') <> '' OR NOT EXISTS (SELECT FROM pg_stat_replication),
  'free_workers', current_setting('max_logical_replication_workers')::int - (SELECT count(pid) FROM pg_stat_subscription))"""

SECURED_TABLES = f"{_NAMES} FROM {_RELATIONS} AND c.relrowsecurity"
# Reads each object in parts of 1 MiB.
LARGE_OBJECT_CHECKSUM = """
WITH RECURSIVE parts (id, number, size, digest) AS (
  SELECT oid, -1::bigint, 1048576, '' FROM pg_largeobject_metadata UNION ALL
  SELECT id, number + 1, length(data), md5(data) FROM parts, lo_get(id, (number + 1) << 20, 1048576) data WHERE size = 1048576)
SELECT sum(hashtextextended(concat_ws(' ', id, number, digest) COLLATE "C", 0))::text FROM parts"""

# Autovacuum workers have no user. The type of another user's process is hidden, so WAL senders are recognized by their slots.
# Within a transaction, the view would not change.
OTHER_SESSIONS = """
SELECT pg_stat_clear_snapshot();
SELECT pid, usename FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid() AND usesysid IS NOT NULL
  AND pid NOT IN (SELECT active_pid FROM pg_replication_slots WHERE active UNION SELECT pid FROM pg_stat_subscription WHERE pid > 0)"""
PREPARED_TRANSACTIONS = "SELECT string_agg(gid, ', ') FROM pg_prepared_xacts WHERE database = current_database()"
COPIED_BYTES = "SELECT pg_database_size(current_database())"
# Each table's stored columns, and whether the binary format is safe: only built-in types keep it between versions and servers.
COPY_FORMATS = f"""
SELECT coalesce(json_object_agg(format('%I.%I', n.nspname, c.relname), (
  SELECT json_build_array(string_agg(quote_ident(attname), ', '), bool_and(t.oid < 10000 AND typname !~ '^_?(reg|aclitem|xml|pg_)'))
  FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = c.oid AND attnum > 0 AND attgenerated = '')), '{{}}')
FROM {_RELATIONS} AND c.relkind = 'r'"""
# In bytes. The limit is -1 if there is none.
SLOTS = """
SELECT count(*) FILTER (WHERE slot_name = %s AND wal_status <> 'lost'),
  max(pg_current_wal_lsn() - restart_lsn)::bigint, max(pg_current_wal_lsn() - confirmed_flush_lsn)::bigint,
  pg_size_bytes(current_setting('max_slot_wal_keep_size'))
FROM pg_replication_slots WHERE database = current_database() AND (slot_name = %s OR slot_name ~ %s)"""
REVERSE_SLOT = """
SELECT bool_or(active), max(pg_current_wal_lsn() - confirmed_flush_lsn)::bigint FROM pg_replication_slots WHERE slot_name = %s"""
