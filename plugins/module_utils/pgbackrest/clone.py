# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Helpers that detach a restored clone from its source cluster. No I/O."""

from __future__ import annotations

import hashlib
import json
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..errors import OperationError
from ..postgresql import unprivileged
from ..postgresql.sql import quote_literal

# Stored in the data directory so that replicas and backups inherit it. clone.yml replaces only data that has this marker.
MARKER = "holdfast.clone"
# Only a prepared transaction can hold a lock for long.
LOCK_TIMEOUT = "1min"
# Without a slot name, DROP SUBSCRIPTION leaves the publisher alone. The catalog is shared, and covers closed databases too.
DETACH_SUBSCRIPTIONS = "UPDATE pg_catalog.pg_subscription SET subenabled = false, subslotname = NULL"
# Otherwise, rolling back an import in the clone would drop the slot that the original cluster uses.
FORGET_IMPORTS = "DROP SCHEMA IF EXISTS holdfast_import CASCADE"
# Unmasked WAL must not be archived. VACUUM FULL keeps the old row versions that an autovacuum worker's snapshot can still see.
PARAMETERS = {"archive_mode": "off", "autovacuum": "off"}
# The source's prepared transactions have the same effect on VACUUM FULL, and committing one later would add unmasked rows.
ROLLBACK_STATEMENTS = """
SELECT pg_catalog.format('ROLLBACK PREPARED %L', gid) FROM pg_catalog.pg_prepared_xacts
WHERE database = pg_catalog.current_database()"""
# The statistics contain samples of the unmasked values. ANALYZE alone keeps those of a table that has been emptied, and DELETE leaves
# them in the files of the catalogs and their TOAST tables, from where full-page writes copy them to the WAL.
DELETE_STATISTICS = "TRUNCATE pg_catalog.pg_statistic, pg_catalog.pg_statistic_ext_data"
# Files in the data directory that can quote unmasked values: the query texts of pg_stat_statements, and the source's server logs.
UNMASKED_FILES = ("pg_stat/pg_stat_statements.stat", "pg_stat_tmp/pgss_query_texts.stat", "log/**")
EXTENSIONS = """
SELECT extname, extnamespace::regnamespace::text, name IS NOT NULL
FROM pg_catalog.pg_extension LEFT JOIN pg_catalog.pg_available_extensions ON name = extname"""
# The table and the assignment, by extension.
DISABLE_JOBS = {
    "pg_cron": ("cron.job", "active = false"),
    "pg_partman": ("{schema}.part_config", "automatic_maintenance = 'off'"),
    "pgagent": ("pgagent.pga_job", "jobenabled = false"),
}
# PG_CONTROL_MAX_SAFE_SIZE in pg_control.h, and the reflected polynomial of CRC-32C (RFC 3720, section 12.1).
_CONTROL_BYTES, _CASTAGNOLI, _ONES = 512, 0x82F63B78, 0xFFFFFFFF


@dataclass(frozen=True)
class CloneOptions:
    """Clone options. source is the source stanza. Each sql entry has a database, a query and optionally a role.

    spool_dir and process_max are pgBackRest's options. repository is the source's, with its credentials.
    """

    source: str
    sql: Sequence[Mapping[str, str]]
    spool_dir: str
    process_max: int = 2
    repository: Mapping[str, Any] = field(default_factory=dict, repr=False)

    @property
    def restore_request_fields(self) -> dict[str, str]:
        """Extra restore request fields. They keep a run with different SQL from resuming one that has already masked the data."""
        return {"source": self.source, "sql": hashlib.sha256(json.dumps(self.sql, sort_keys=True).encode()).hexdigest()}


def build_disable_jobs_sql(extension: str, schema: str) -> str:
    """Return SQL that disables the jobs of an extension in DISABLE_JOBS. An application may own the table or have a trigger on it."""
    table, assignment = (text.format(schema=schema) for text in DISABLE_JOBS[extension])
    owner = f"(SELECT pg_get_userbyid(relowner) FROM pg_class WHERE oid = {quote_literal(table)}::regclass)"
    update = unprivileged.build_run_as_role_sql(f"UPDATE {table} SET {assignment}", owner)
    return f"SET session_replication_role = replica; DO {quote_literal(f'BEGIN {update} END')}"


def replace_system_identifier(control: bytes, system_identifier: int) -> bytes:
    """Return the contents of global/pg_control with another system identifier. Raises OperationError if its checksum is wrong.

    pg_createsubscriber makes the same change, followed by pg_resetwal; no program offers it separately. The identifier is the first
    field of ControlFileData (pg_control.h), and the last one, at an offset that depends on the version, is the CRC-32C of the others.
    """
    for offset in range(8, _CONTROL_BYTES, 4):
        if control[offset : offset + 4] == _compute_crc32c(control[:offset]) and not any(control[offset + 8 :]):
            fields = struct.pack("=Q", system_identifier) + control[8:offset]
            return fields + _compute_crc32c(fields) + control[offset + 4 :]
    raise OperationError(
        "The restored global/pg_control has an invalid checksum", "Choose a different backup with restore_label"
    )


def _compute_crc32c(data: bytes) -> bytes:
    # Python's standard library has no CRC-32C, and no other implementation is installed on the hosts.
    crc = _ONES
    for byte in data:
        crc ^= byte
        for _bit in range(8):
            crc = (crc >> 1) ^ (_CASTAGNOLI * (crc & 1))
    return struct.pack("=I", crc ^ _ONES)
