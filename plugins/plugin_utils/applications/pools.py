# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Generate PgBouncer database names and pool options. No I/O.

Sources for options and name parsing: PgBouncer's manual, "Section [databases]"; lib/usual/cfparser.c.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from ...module_utils.postgresql.sql import quote_literal

READ_ONLY_SUFFIX = "_ro"
SESSION_SUFFIX = "_session"
# The fallback entry for unlisted databases.
ANY = "*"
# Maps pgbouncer_databases options to their PgBouncer names.
_OPTIONS = {
    "pool_mode": "pool_mode",
    "pool_size": "pool_size",
    "min_pool_size": "min_pool_size",
    "reserve_pool_size": "reserve_pool",
    "max_connections": "max_db_connections",
}


@dataclass(frozen=True)
class Pool:
    """A client-facing database name, with its backing database, routing target and pool options."""

    name: str
    database: str
    target: str = "read_write"
    options: Mapping[str, Any] = field(default_factory=dict)

    def is_session_pool(self, default: str) -> bool:
        """Return whether the entry uses session pooling, given the default pool mode."""
        return bool(self.options.get("pool_mode", default) == "session")

    def divide_limits(self, processes: int) -> Pool:
        """Return the entry for one of several processes. Rounding down keeps their total within each limit."""
        shares = {name: int(value) // processes for name, value in self.options.items() if name != "pool_mode"}
        return replace(self, options={**self.options, **shares})


def list_pools(
    declared: Iterable[Mapping[str, Any]],
    real: Iterable[str] = (),
    read_only: Iterable[str] = (),
    sessions: Iterable[str] = (),
    session_options: Mapping[str, Any] | None = None,
) -> list[Pool]:
    """Return the explicit entries, followed by the actual databases and their aliases.

    `declared` is pgbouncer_databases, and `real` lists the PostgreSQL databases. `read_only` and `sessions` list the databases that
    need an alias. `session_options` contains the PgBouncer options for session pools.
    An alias is skipped if an explicit entry or an actual database already uses its name.
    """
    found = [
        Pool(
            name=str(line["name"]),
            database=str(line.get("database") or line["name"]),
            target=str(line.get("target") or "read_write"),
            options={word: line[option] for option, word in _OPTIONS.items() if line.get(option) is not None},
        )
        for line in declared
    ]
    names = list(real)
    # List each database explicitly, since those matched only by "*" appear in SHOW DATABASES intermittently.
    found += [Pool(name, name) for name in names if name not in {entry.name for entry in found}]
    taken = {entry.name for entry in found}
    derived = [Pool(f"{name}{READ_ONLY_SUFFIX}", name, "read_only") for name in read_only]
    derived += [
        Pool(f"{name}{SESSION_SUFFIX}", name, options={"pool_mode": "session", **(session_options or {})})
        for name in sessions
    ]
    return found + [entry for entry in derived if entry.name not in taken]


def render_databases_section(
    found: Iterable[Pool], ports: Mapping[str, int], transaction_options: Mapping[str, Any], mode: str
) -> list[str]:
    """Return the lines of the [databases] section, with the fallback entry last.

    `ports` maps targets to HAProxy ports. `transaction_options` contains the PgBouncer options for all non-session pools.
    `mode` is the default pool mode.
    """
    rest = Pool(ANY, "")
    return [
        _render_database_line(entry, ports[entry.target], {} if entry.is_session_pool(mode) else transaction_options)
        for entry in [*found, rest]
    ]


def _render_database_line(entry: Pool, port: int, more: Mapping[str, Any]) -> str:
    words = {"host": "127.0.0.1", "port": port, **({"dbname": quote_literal(entry.database)} if entry.database else {})}
    return f"{entry.name} = " + " ".join(f"{key}={value}" for key, value in {**words, **more, **entry.options}.items())
