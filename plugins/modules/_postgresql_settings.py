#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate settings against a running PostgreSQL server."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_settings
short_description: Validate settings against a running PostgreSQL server
author: The holdfast.persistence authors (@holdfast)
description:
  - Validates names, units, ranges and choices against C(pg_settings) on the local server, and fails with a list of all problems.
    Without this check, Patroni might log and ignore an invalid setting, or PostgreSQL might fail to restart.
options:
  parameters:
    description: Setting names and values. Null values are skipped.
    type: dict
    required: true
  extension_prefixes:
    description: Parameter name prefixes for extensions that are not loaded yet. Extensions in C(shared_preload_libraries) can be
      omitted.
    type: list
    elements: str
    default: []
  library_dir:
    description:
      - PostgreSQL library directory on this host. If set, the module also checks that preloaded libraries are installed and that
        any required huge pages are reserved. These checks do not need a running server.
    type: path
extends_documentation_fragment:
  - holdfast.persistence.postgresql
"""

EXAMPLES = r"""
# Private module.
"""

import os
from collections.abc import Iterator
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.postgresql import logical_slots
from ..module_utils.postgresql.admin_session import DATABASES, LOGIN_OPTIONS, connect_local, read_setting_definitions
from ..module_utils.postgresql.replication_state import TRANSIENT_SLOTS
from ..module_utils.postgresql.settings import (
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


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "parameters": {"type": "dict", "required": True},
            "extension_prefixes": {"type": "list", "elements": "str", "default": []},
            "library_dir": {"type": "path"},
            **LOGIN_OPTIONS,
        },
        supports_check_mode=True,
    )
    params = module.params
    settings = read_setting_definitions(params)
    found: list[str] = []
    if settings is not None:
        found += validate_parameters(params["parameters"], settings, params["extension_prefixes"])
    if params["library_dir"]:
        found += find_startup_blockers(params["parameters"], params["library_dir"])
    if settings is not None:
        found += [*check_libraries_in_use(params), *check_slots_in_use(params)]
    if found:
        msg = f"The PostgreSQL settings are invalid, so nothing was changed: {'; '.join(found)}."
        module.fail_json(msg=msg, checked=settings is not None, problems=found)
    module.exit_json(changed=False, checked=settings is not None, problems=[])


if __name__ == "__main__":
    main()
