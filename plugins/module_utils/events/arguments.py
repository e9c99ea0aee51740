# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options and results shared by the event store modules."""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping
from typing import Any

from ..errors import OperationError
from ..postgresql.client import SqlClient, build_tls_parameters
from .database import EventStoreDatabase

COMMON_ARGUMENTS: dict[str, dict[str, Any]] = {
    "login_host": {"type": "str", "default": "/var/run/postgresql"},
    "login_port": {"type": "int", "default": 5432},
    "login_user": {"type": "str", "default": "postgres"},
    "login_password": {"type": "str", "no_log": True},
    "login_db": {"type": "str", "required": True},
    "session_role": {"type": "str", "default": ""},
    "ssl_mode": {
        "type": "str",
        "choices": ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"],
        "default": "prefer",
    },
    "ca_cert": {"type": "path"},
    "client_cert": {"type": "path"},
    "bin_dir": {"type": "path", "default": ""},
    "directory": {"type": "path", "default": "/var/lib/holdfast/backup"},
    "archive": {"type": "str", "required": True},
}


def build_store_database(options: Mapping[str, Any]) -> EventStoreDatabase:
    """Build connection settings from module options. Raises OperationError if psql or zstd is missing."""
    found = os.path.join(options["bin_dir"], "psql") if options["bin_dir"] else shutil.which("psql")
    if not found or not os.access(found, os.X_OK):
        raise OperationError(
            f"psql is not installed on this host (bin_dir: {options['bin_dir'] or 'not set'}). Install postgresql-client."
        )
    if shutil.which("zstd") is None:
        raise OperationError("zstd is not installed on this host. Install the zstd package.")
    parameters = build_tls_parameters(options, options["ssl_mode"])
    client = SqlClient(
        options["login_host"], options["login_port"], options["login_user"], options["login_password"], parameters
    )
    return EventStoreDatabase(client, options["login_db"], os.path.dirname(found), options["session_role"])


def serialize_import_result(result: Any, label: str) -> dict[str, Any]:
    """Return the module result for a MartenImportResult or an AkkaImportResult."""
    before, after = (f"{count} events from {label}\n" for count in (result.present, result.present + result.inserted))
    return {"changed": result.changed, **vars(result), "label": label, "diff": {"before": before, "after": after}}
