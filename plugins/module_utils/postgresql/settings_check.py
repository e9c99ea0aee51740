# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate parameters against the local host and its running PostgreSQL server.

Without this check, Patroni might log and ignore an invalid setting, or PostgreSQL might fail to restart.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

from ..errors import OperationError
from . import logical_slots
from .admin_session import DATABASES, connect_local, read_setting_definitions
from .replication_state import TRANSIENT_SLOTS
from .settings import (
    ESSENTIAL_LIBRARIES,
    find_startup_problems,
    parse_huge_pages,
    parse_library_names,
    validate_parameters,
)


def is_library_installed(directory: str, library: str) -> bool:
    """Return whether a library exists, using the server's lookup rules (src/backend/utils/fmgr/dfmgr.c)."""
    path = library.replace("$libdir", directory) if "/" in library else os.path.join(directory, library)
    return os.path.isfile(path) or os.path.isfile(path + ".so")


def find_startup_blockers(parameters: dict[str, object], directory: str) -> list[str]:
    """Return the problems that would prevent PostgreSQL from starting on this host."""
    with open("/proc/meminfo", encoding="utf-8") as stream:
        pages = parse_huge_pages(stream.read())
    return list(find_startup_problems(parameters, lambda library: is_library_installed(directory, library), pages))


def check_libraries_in_use(params: dict[str, Any]) -> Iterator[str]:
    """Yield a problem for each library that the parameters would unload although a database depends on it."""
    kept = parse_library_names(params["parameters"].get("shared_preload_libraries") or "")
    with connect_local(params) as connection:
        loaded = parse_library_names(connection.fetch_value("SHOW shared_preload_libraries"))
        removed = sorted((loaded - kept).intersection(ESSENTIAL_LIBRARIES))
        databases = connection.fetch_column(DATABASES) if removed else []
    for database in databases:
        with connect_local(params, database) as connection:
            for row in connection.query("SELECT extname FROM pg_extension WHERE extname::text = ANY (%s)", removed):
                yield (
                    f"{row['extname']} would no longer be preloaded, but the database {database} uses that extension. "
                    "Declare it in patroni_databases, or run DROP EXTENSION first"
                )


def check_slots_in_use(params: dict[str, Any]) -> Iterator[str]:
    """Yield a problem for each logical slot that would prevent the server from restarting."""
    if str(level := params["parameters"].get("wal_level", "logical")).lower() == "logical":
        return
    with connect_local(params) as connection:
        # patroni_config keeps wal_level for the slots of an upgrade.
        for name in (one for one in logical_slots.read_slots(connection) if not one.startswith(TRANSIENT_SLOTS)):
            yield (
                f"wal_level would be {level}, so the logical slot {name} would prevent PostgreSQL from starting. "
                "Add the slot to patroni_logical_slots to keep it, or add it with `state: absent` to drop it"
            )


def require_valid_parameters(params: dict[str, Any]) -> bool:
    """Return whether a server is running, without which only the host is checked. Raises OperationError with all problems.

    params has LOGIN_OPTIONS and the `parameters`, `extension_prefixes` and `library_dir` options of the _patroni_prepare module.
    """
    settings = read_setting_definitions(params)
    found = find_startup_blockers(params["parameters"], params["library_dir"]) if params["library_dir"] else []
    if settings is not None:
        found += validate_parameters(params["parameters"], settings, params["extension_prefixes"])
        found += [*check_libraries_in_use(params), *check_slots_in_use(params)]
    if found:
        raise OperationError(f"The PostgreSQL settings are invalid, so nothing was changed: {'; '.join(found)}.")
    return settings is not None
