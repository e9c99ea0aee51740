# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Detect driver behavior that is incompatible with transaction pooling in PostgreSQL and PgBouncer logs. No I/O.

The patterns match English messages from PostgreSQL 15 to 18 and PgBouncer 1.18 to 1.26. Drivers are identified by the statement and cursor
names they generate. See docs/drivers.md for observed examples.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ..health import Finding

SESSION_POOL_HINT = "or connect to the session pool (NAME_session)"
# (statement or cursor name pattern, driver, recommended setting for transaction pooling)
DRIVERS = (
    ("pdo_stmt_", "PHP PDO", "`PDO::ATTR_EMULATE_PREPARES`, or PHP 8.4 with libpq 17"),
    ("dbdpg_", "DBD::Pg", "`pg_server_prepare => 0`, or DBD::Pg 3.18 with libpq 17"),
    ("_PLAN", "psqlODBC", "`UseServerSidePrepare=0`"),
    ("pgx_|lrupsc_|stmtcache_", "Go pgx", "no `Prepare` inside a transaction"),
    ("_django_curs_", "Django", "`DISABLE_SERVER_SIDE_CURSORS=True`"),
    (r"a\d+$", "ActiveRecord", "`prepared_statements: false`"),
    ("_pg3_", "psycopg 3 with libpq before 17", "the binary wheel, or `prepare_threshold=None`"),
    (r"_p\d+$|_auto\d+$", "Npgsql", "`No Reset On Close=true`"),
)
_NAMED_STATEMENT_ERROR = r'(?:prepared statement|cursor) "([^"]*)" (?:does not exist|already exists)'
# (error pattern, fallback remedy if the driver cannot be identified)
ERROR_REMEDIES = (
    (
        "unnamed prepared statement does not exist",
        "For Go's lib/pq, set `binary_parameters=yes`. For pg8000 and other drivers, connect to the session pool (NAME_session).",
    ),
    (
        _NAMED_STATEMENT_ERROR,
        f"Disable server-side prepared statements and cursors in the driver (docs/drivers.md), {SESSION_POOL_HINT}.",
    ),
    (
        "prepared statement did not exist",
        f"Configure the driver not to run DEALLOCATE ALL or DISCARD ALL, {SESSION_POOL_HINT}.",
    ),
    ("prepared statement name is already in use", f"For psqlODBC, use `UseServerSidePrepare=0`, {SESSION_POOL_HINT}."),
    (
        "cached plan must not change result type",
        "Run reconnect_pools.yml now, and end future migrations with SELECT holdfast.renew_pools() (docs/reconnect_pools.md).",
    ),
    (
        r"bind message has \d+ result formats but query has \d+ columns",
        "Restart the application to clear column metadata cached before a schema change. For pgjdbc, `prepareThreshold=0` prevents this.",
    ),
    (
        r"unsupported startup parameter\b.*",
        "Move the setting from the connection string to patroni_databases or patroni_users (docs/connecting.md).",
    ),
)
# Passed to journalctl --grep to keep the output small even for large logs.
PATTERN = "|".join(text for text, _remedy in ERROR_REMEDIES)
# Matches %u@%d %a %h in the log_line_prefix set by the patroni role.
_POSTGRESQL = re.compile(r"(?:(?P<user>\S+)@(?P<database>\S+) (?P<application>.*) \S+ )?(?:ERROR|FATAL): +(?P<text>.*)")
_PGBOUNCER = re.compile(r"C-\S+ (?P<database>[^/]+)/(?P<user>[^@]+)@\S+ pooler error: (?P<text>.*)")


@dataclass(frozen=True)
class ClientError:
    """A logged client error and its remedy. The database, user and driver may be empty."""

    database: str
    user: str
    driver: str
    text: str
    remedy: str


def parse_client_error(line: str) -> ClientError | None:
    """Parse a log line, or return None if it is not a pooling error."""
    found = _PGBOUNCER.search(line) or _POSTGRESQL.search(line)
    if not found:
        return None
    reported = found.groupdict()
    for pattern, remedy in ERROR_REMEDIES:
        match = re.match(pattern, reported["text"])
        if match:
            application = reported.get("application") or ""
            driver, own = _identify_driver(match[1] if match.re.groups else "")
            return ClientError(
                reported["database"] or "",
                reported["user"] or "",
                driver or application.replace("[unknown]", ""),
                # Statement names contain a counter. Mask it so that each kind of error is reported once.
                re.sub(r"\d+", "N", match[0]) if own else match[0],
                f"Apply the {driver} workaround ({own}), {SESSION_POOL_HINT}." if own else remedy,
            )
    return None


def _identify_driver(name: str) -> tuple[str, str]:
    """Return (driver, recommended setting) for a statement or cursor name, or empty strings if it is not recognized."""
    return next(((driver, setting) for start, driver, setting in DRIVERS if re.match(start, name)), ("", ""))


def build_client_error_findings(host: str, entries: Iterable[Mapping[str, Any]], hours: int) -> Iterator[Finding]:
    """Yield one finding per error kind and client. `entries` are in chronological order and have the keys `text` and `at`."""
    times: dict[ClientError, list[str]] = {}
    for entry in entries:
        if error := parse_client_error(entry["text"]):
            times.setdefault(error, []).append(entry["at"])
    for error, logged in times.items():
        words = [f"database {error.database}", f"user {error.user}"] if error.user else []
        yield Finding(
            "driver_errors",
            "warning",
            ", ".join([host, *words, *([error.driver] if error.driver else [])]),
            f"{error.text} ({len(logged)} in the last {hours} hours, most recently at {logged[-1]})",
            "no errors caused by transaction pooling",
            error.remedy,
        )
