# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Query the state of PostgreSQL servers in parallel, with one statement per server.

Source: PostgreSQL manual, versions 13 to 18, "Monitoring Database Activity" and "System Administration Functions".
"""

from __future__ import annotations

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor

from .client import SqlClient, SqlError
from .replication_state import ServerState, parse_server_state

# A single statement keeps the values consistent. The timeline comes from the current WAL file, because the control file
# is not updated until the next checkpoint.
QUERY = """
SELECT json_build_object(
  'in_recovery', pg_is_in_recovery(),
  'timeline', CASE
    WHEN pg_is_in_recovery() THEN (SELECT timeline_id FROM pg_control_checkpoint())
    ELSE ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int END,
  'lsn', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END,
  'received_lsn', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() END,
  'replay_paused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END,
  'replay_idle', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryWalStream'),
  'replay_age_seconds', CASE WHEN pg_is_in_recovery()
    THEN extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp())::float8 END,
  'synchronous_standby_names', current_setting('synchronous_standby_names'),
  'synchronous_commit', (SELECT coalesce(reset_val, setting) FROM pg_settings WHERE name = 'synchronous_commit'),
  'senders', (SELECT coalesce(json_agg(json_build_object(
      'application_name', application_name,
      'state', coalesce(state, ''), 'sync_state', coalesce(sync_state, ''), 'replay_lsn', replay_lsn,
      'replay_lag_seconds', extract(epoch FROM replay_lag)::float8) ORDER BY application_name), '[]')
    FROM pg_stat_replication),
  'slots', (SELECT coalesce(json_agg(json_build_object(
      'name', slot_name, 'kind', slot_type, 'active', active, 'restart_lsn', restart_lsn, 'wal_status', wal_status,
      'confirmed_lsn', confirmed_flush_lsn) ORDER BY slot_name), '[]')
    FROM pg_replication_slots WHERE NOT temporary),
  'archiver', (SELECT json_build_object(
      'enabled', current_setting('archive_mode') <> 'off', 'failed', failed_count,
      'last_failed', extract(epoch FROM last_failed_time)::float8, 'last_failed_wal', last_failed_wal,
      'last_archived', extract(epoch FROM last_archived_time)::float8,
      'overridden', coalesce((SELECT string_agg(name, ', ' ORDER BY name) FROM pg_settings
        WHERE name IN ('archive_command', 'archive_library', 'archive_mode') AND sourcefile LIKE '%/postgresql.auto.conf'), ''),
      'backlog', (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'))
    FROM pg_stat_archiver),
  'receiver', (SELECT json_build_object('timeline', received_tli) FROM pg_stat_wal_receiver WHERE pid IS NOT NULL),
  'xid_ages', (SELECT json_object_agg(datname, age(datfrozenxid)) FROM pg_database),
  'multixact_ages', (SELECT json_object_agg(datname, mxid_age(datminmxid)) FROM pg_database),
  'checksum_failures', (SELECT coalesce(json_object_agg(coalesce(datname, 'shared'), checksum_failures), '{}')
    FROM pg_stat_database WHERE checksum_failures > 0),
  'prepared_seconds', (SELECT extract(epoch FROM max(clock_timestamp() - prepared))::float8 FROM pg_prepared_xacts),
  'rewind_lacks', (SELECT coalesce(json_agg(needed ORDER BY needed), '[]') FROM unnest(ARRAY[
      'pg_ls_dir(text, boolean, boolean)', 'pg_stat_file(text, boolean)', 'pg_read_binary_file(text)',
      'pg_read_binary_file(text, bigint, bigint, boolean)']) AS needed
    WHERE NOT has_function_privilege('pg_catalog.' || needed, 'EXECUTE')),
  'sessions', (SELECT coalesce(json_agg(json_build_object(
      'pid', pid, 'database', coalesce(datname, ''), 'user', coalesce(usename, ''), 'application', application_name,
      'state', coalesce(state, ''), 'connected', extract(epoch FROM clock_timestamp() - backend_start)::float8,
      'rested', coalesce(extract(epoch FROM clock_timestamp() - state_change), 0)::float8,
      'transaction', extract(epoch FROM clock_timestamp() - xact_start)::float8, 'locks', coalesce(locks, '[]')) ORDER BY pid), '[]')
    FROM pg_stat_activity LEFT JOIN (
      SELECT pid, json_agg(CASE objsubid WHEN 1 THEN (classid::bigint << 32 | objid::bigint)::text
                           ELSE concat(classid, ', ', objid) END) AS locks
      FROM pg_locks WHERE locktype = 'advisory' AND granted GROUP BY pid) AS held USING (pid)
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
      AND (locks IS NOT NULL OR xact_start < clock_timestamp() - interval '5 s')),
  'pending_restart', (SELECT coalesce(json_agg(name ORDER BY name), '[]') FROM pg_settings WHERE pending_restart))
"""


def read_server_states(clients: Mapping[str, SqlClient], database: str = "postgres") -> list[ServerState]:
    """Query the servers, which are keyed by member name, in parallel. Raises OperationError."""
    with ThreadPoolExecutor(max_workers=max(1, len(clients))) as pool:
        return list(pool.map(lambda name: read_server_state(name, clients[name], database), clients))


def read_server_state(name: str, client: SqlClient, database: str = "postgres") -> ServerState:
    """Query a server. If that fails, the state has its error set. Raises OperationError."""
    address = f"{client.host}:{client.port}"
    try:
        return parse_server_state(name, address, client.fetch_value(QUERY, database))
    except SqlError as error:
        return ServerState(name, address, error=error.reason)
