# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the logs of PostgreSQL and PgBouncer tell of drivers that do what a shared connection cannot carry. No I/O.

The texts are those of PostgreSQL 15 to 18 in English and of PgBouncer 1.18 to 1.26, the names of statements and cursors those that each
driver makes up; docs/drivers.md has both, seen.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ..findings import Finding

SESSION = "or connect to the session pool (NAME_session)"
# How a driver names what it prepares or declares, who it is, and its setting for a shared connection.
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
_NAMED = r'(?:prepared statement|cursor) "([^"]*)" (?:does not exist|already exists)'
# The text of an error, and what to do where the name does not tell the driver.
KINDS = (
    (
        "unnamed prepared statement does not exist",
        "Go's lib/pq: `binary_parameters=yes`; pg8000 and others: connect to the session pool (NAME_session).",
    ),
    (_NAMED, f"Turn off prepared statements and cursors of the server in the driver (docs/drivers.md), {SESSION}."),
    ("prepared statement did not exist", f"Let the driver run neither DEALLOCATE ALL nor DISCARD ALL, {SESSION}."),
    ("prepared statement name is already in use", f"psqlODBC: `UseServerSidePrepare=0`, {SESSION}."),
    (
        "cached plan must not change result type",
        "Let migrations end with SELECT holdfast.renew_pools() (docs/renew_pools.md); renew_pools.yml does it now.",
    ),
    (
        r"bind message has \d+ result formats but query has \d+ columns",
        "The driver remembers columns from before a migration: restart the application. pgjdbc: `prepareThreshold=0` prevents it.",
    ),
    (
        r"unsupported startup parameter\b.*",
        "Declare the setting in patroni_databases or patroni_users (docs/connecting.md), and take it out of the connection string.",
    ),
)
# What journalctl looks for, so that a log of any size gives few lines.
PATTERN = "|".join(text for text, _remedy in KINDS)
# %u@%d %a %h of log_line_prefix, as the role patroni sets it.
_POSTGRESQL = re.compile(r"(?:(?P<user>\S+)@(?P<database>\S+) (?P<application>.*) \S+ )?(?:ERROR|FATAL): +(?P<text>.*)")
_PGBOUNCER = re.compile(r"C-\S+ (?P<database>[^/]+)/(?P<user>[^@]+)@\S+ pooler error: (?P<text>.*)")


@dataclass(frozen=True)
class Complaint:
    """An error: who got it, in the log's words, and what to do. Names may be empty."""

    database: str
    user: str
    driver: str
    text: str
    remedy: str


def complaint_of(line: str) -> Complaint | None:
    """Return what a line of a log complains about, None where it is something else."""
    found = _PGBOUNCER.search(line) or _POSTGRESQL.search(line)
    if not found:
        return None
    reported = found.groupdict()
    for pattern, remedy in KINDS:
        match = re.match(pattern, reported["text"])
        if match:
            application = reported.get("application") or ""
            driver, own = _driver_of(match[1] if match.re.groups else "")
            return Complaint(
                reported["database"] or "",
                reported["user"] or "",
                driver or application.replace("[unknown]", ""),
                # Names of statements are counted up: one kind of error is told once.
                re.sub(r"\d+", "N", match[0]) if own else match[0],
                f"{driver}: {own}, {SESSION}." if own else remedy,
            )
    return None


def _driver_of(name: str) -> tuple[str, str]:
    """Return (driver, its setting) for the name of a statement or cursor, nothing for one that tells nobody."""
    return next(((driver, setting) for start, driver, setting in DRIVERS if re.match(start, name)), ("", ""))


def findings(host: str, entries: Iterable[Mapping[str, Any]], hours: int) -> Iterator[Finding]:
    """Yield a finding for each kind of error and client; entries have `text` and `at`, when it was written, in order."""
    last: dict[Complaint, str] = {}
    counts: dict[Complaint, int] = {}
    for entry in entries:
        complaint = complaint_of(entry["text"])
        if complaint:
            counts[complaint] = counts.get(complaint, 0) + 1
            last[complaint] = entry["at"]
    for complaint, count in counts.items():
        words = [f"database {complaint.database}", f"user {complaint.user}"] if complaint.user else []
        yield Finding(
            "driver_errors",
            "warning",
            ", ".join([host, *words, *([complaint.driver] if complaint.driver else [])]),
            f"{complaint.text}: {count} in the last {hours} hours, the last at {last[complaint]}",
            "no error that a shared connection causes",
            complaint.remedy,
        )
