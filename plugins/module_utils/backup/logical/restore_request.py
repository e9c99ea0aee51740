# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate requests to restore databases, tables or roles. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from ...errors import OperationError
from ...postgresql.sql import join_table_name, split_table_name
from .logical_backup import SECTION_OPTIONS

SOURCES = ("logical", "physical")
_MAX_NAME_LENGTH = 63


@dataclass(frozen=True)
class RestoreRequest:
    """A restore request.

    source is `logical` or `physical`. label selects the backup and defaults to the newest. database is the source database (empty for
    roles), and into is the target database. tables optionally limits the restore to these schema-qualified names. replace allows existing
    objects to be replaced. type, target, timeline and system_identifier apply to physical restores, as in restore_postgresql.yml.
    password is the restore role's password. declared_passwords maps the inventory's users to their passwords, and absent_users names
    the users that it removes. transaction selects the state just before that transaction, which committed after `since`.
    """

    source: str
    database: str = ""
    into: str = ""
    label: str = ""
    kind: str = "full"
    tables: tuple[str, ...] = ()
    replace: bool = False
    type: str = "latest"
    target: str = ""
    exclusive: bool = False
    timeline: int = 0
    system_identifier: int = 0
    transaction: int = 0
    since: str = ""
    parallel: int = 2
    timeout: int = 3600
    password: str = field(default="", repr=False)
    declared_passwords: Mapping[str, str] = field(default_factory=dict, repr=False)
    absent_users: Sequence[str] = ()

    @property
    def target_database(self) -> str:
        """The database to restore into."""
        return self.into or self.database


def parse_request(content: Mapping[str, Any]) -> RestoreRequest:
    """Parse a restore request from a dictionary. Raises OperationError if it is invalid."""
    unknown = sorted(set(content) - set(RestoreRequest.__dataclass_fields__))
    if unknown:
        raise OperationError(f"Unknown restore option {', '.join(unknown)}")
    values = {key: value for key, value in content.items() if value is not None}
    try:
        tables = tuple(join_table_name(*split_table_name(name)) for name in values.get("tables", ()))
    except ValueError as error:
        raise OperationError(
            f"{error} in restore_tables",
            'Use schema.table, such as public.orders. Put a name that contains a dot in double quotes, as in "eu.sales".orders',
        ) from error
    request = RestoreRequest(**{**values, "tables": tables})
    if request.transaction or request.since:
        _validate_transaction_request(request)
        request = replace(request, source="physical")
    if request.source not in SOURCES:
        raise OperationError(f"Unknown restore_source {request.source!r}. Choose from {', '.join(SOURCES)}")
    if request.kind not in (*SECTION_OPTIONS, "globals"):
        raise OperationError(f"Unknown restore_kind {request.kind!r}. Choose from full, schema, data, globals")
    if not (request.database or request.transaction) and (request.source == "physical" or request.kind != "globals"):
        raise OperationError("restore_database is missing. Set it to the name of the database to restore")
    if request.source == "physical" and request.kind != "full":
        raise OperationError("restore_kind applies only to dumps. Omit it when using restore_source=physical")
    if request.source == "logical" and (request.type != "latest" or request.target):
        raise OperationError(
            "Dumps do not support point-in-time recovery. restore_type and restore_target require restore_source=physical"
        )
    if request.target_database in ("postgres", "template0", "template1"):
        raise OperationError(
            f"{request.target_database} is a system database. Restore into another database (restore_into)"
        )
    if request.tables and request.kind != "full":
        raise OperationError("restore_tables requires a full dump. Set restore_kind=full")
    if len(request.target_database) > _MAX_NAME_LENGTH - 24:
        raise OperationError(
            f"Database name {request.target_database!r} is too long. Limit restore_into to {_MAX_NAME_LENGTH - 24} characters"
        )
    return request


def _validate_transaction_request(request: RestoreRequest) -> None:
    if not 0 < request.transaction < 2**32:
        raise OperationError(
            f"restore_transaction is {request.transaction or 'missing'}", "Use the command that find_changes.yml prints"
        )
    for name in ("database", "type", "target", "exclusive", "replace", "timeline", "system_identifier"):
        if getattr(request, name) != getattr(RestoreRequest, name):
            raise OperationError(f"restore_{name} cannot be combined with restore_transaction", "Omit it")
    if request.into and request.tables:
        raise OperationError(
            "With restore_transaction, restore_into restores the whole database", "Omit restore_into or restore_tables"
        )
