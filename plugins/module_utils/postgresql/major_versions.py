# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The behavior that differs between PostgreSQL's major versions. No I/O.

Sources: the release notes, and for 19 its first release candidate. SQL that runs on several versions checks the catalogs instead.
"""

from __future__ import annotations

from enum import Enum


class Behavior(Enum):
    """A behavior, with the first major version that has it."""

    TID_RANGE_SCANS = 14, "a range of ctid values is read without a full scan"
    RESERVED_CONNECTIONS = 16, "reserved_connections and pg_use_reserved_connections exist"
    SUBSCRIBER_ROLE = 16, "pg_create_subscription allows a subscription without a superuser"
    ZSTD_DUMPS = 16, "pg_dump compresses with Zstandard"
    TRANSACTION_TIMEOUT = 17, "transaction_timeout exists"
    UPGRADE_KEEPS_SLOTS = 17, "pg_upgrade migrates the logical slots of a server with this version"
    MAINTENANCE_RESTRICTS_SEARCH_PATH = 17, "ANALYZE, REINDEX and REFRESH ignore the session's search_path"
    CHECKSUMS_BY_DEFAULT = 18, "initdb enables data checksums"
    LIMITED_ORIGINS = 18, "max_active_replication_origins exists"
    UPGRADE_KEEPS_STATISTICS = 18, "pg_upgrade transfers the planner's statistics"
    SMALLER_LOCK_UNITS = 19, "max_locks_per_transaction yields about 40% fewer locks, and defaults to 128 instead of 64"
    SEPARATE_AUTOANALYZE_LOG = 19, "log_autovacuum_min_duration no longer covers automatic ANALYZE"

    def applies_to(self, major: int | str) -> bool:
        """Return whether a major version has this behavior."""
        return int(major) >= self.value[0]


def get_default_lock_units(major: int | str) -> int:
    """Return PostgreSQL's default for max_locks_per_transaction. Patroni 4.1.5 passes 64 to every version unless it is set."""
    return 128 if Behavior.SMALLER_LOCK_UNITS.applies_to(major) else 64
