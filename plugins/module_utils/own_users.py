# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Users of the tier itself, by engine: the one list for whoever refuses their names, keeps them out or leaves them alone. No I/O."""

from __future__ import annotations

# The exporters' user, which PostgreSQL has only with the collection's metrics.
MONITOR = "monitor"
# The user of restores, which exists while one runs.
RESTORER = "restorer"
# Known to PgBouncer alone, where it would hide a user of PostgreSQL with the same name.
CONSOLE = "pgbouncer_console"
POSTGRESQL = frozenset((CONSOLE, "dumper", MONITOR, "pgbouncer", "postgres", "replicator", RESTORER, "rewinder"))
# `default` is the server's.
VALKEY = frozenset(
    ("admin", "backup", "default", MONITOR, "replication", "respread", "sentinel", "sentinel_check", "watcher")
)
# An application has one name for all engines.
ALL = POSTGRESQL | VALKEY
