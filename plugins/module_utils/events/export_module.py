# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The options and behavior that the export modules share."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from ..backup.storage.service_user import run_as_backup_user
from .arguments import build_store_database
from .export import (
    ArchiveDestination,
    ExportResult,
    parse_export_options,
    serialize_export_result,
    translate_os_errors,
)

EXPORT_ARGUMENTS: dict[str, dict[str, Any]] = {
    "cluster": {"type": "str", "default": ""},
    "parallel": {"type": "int", "default": 0},
    "rate": {"type": "int", "default": 0},
    "recipients": {"type": "list", "elements": "str", "default": []},
    "level": {"type": "int", "default": 1},
}


def run_export(export: Callable[..., Any], params: Mapping[str, Any], *, check: bool) -> dict[str, Any]:
    """Run export_store or export_journal as the backup user, and return the module result. Raises OperationError."""
    _kind, options = parse_export_options(params)
    with translate_os_errors(f"archive {options.name}"), run_as_backup_user(params["directory"], check):
        destination = ArchiveDestination(params["directory"], params["cluster"])
        result = export(build_store_database(params), destination, options, check=check)
    if not isinstance(result, ExportResult):
        after = f"{options.name}: {result['events']} events\n"
        return {"changed": True, **result, "diff": {"before": "", "after": after}}
    after = f"{result.label}: {result.archive.event_count} events\n"
    diff = {"before": "" if result.is_new else after, "after": after}
    return {"changed": result.is_new, **serialize_export_result(result), "diff": diff}
