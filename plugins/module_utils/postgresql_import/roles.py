# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Give the objects in a schema dump to the target's roles. No I/O.

pg_restore can keep the owners and privileges or omit them, but not rename them, so this rewrites its SQL. The statements are those that
pg_dump 15 to 18 prints with a role name in them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from .. import reserved_users
from ..postgresql.sql import quote_identifier, unquote_identifier

# A statement that can name a role, or else text that must not be mistaken for one: a comment, a literal, a name or a function body.
_TOKEN = re.compile(
    r"""^(?P<statement>(?:ALTER|GRANT|REVOKE|CREATE POLICY|CREATE USER MAPPING|SET SESSION AUTHORIZATION) (?:"[^"]*"|'[^']*'|[^;"'])*;)"""
    r"""|--[^\n]*|'[^']*'|"[^"]*"|(?<![\w$])(?P<tag>\$\w*\$).*?(?P=tag)""",
    re.MULTILINE | re.DOTALL,
)
_NAME = r'(?:(?:"[^"]*")+|[\w$]+)'
_POSITIONS = tuple(
    re.compile(pattern, re.DOTALL)
    for pattern in (
        rf"\A(?:ALTER DEFAULT PRIVILEGES FOR ROLE|CREATE USER MAPPING FOR|SET SESSION AUTHORIZATION) ({_NAME})",
        rf'\A(?:GRANT|REVOKE|ALTER DEFAULT PRIVILEGES) (?:"[^"]*"|[^"])* (?:TO|FROM) ({_NAME})(?: WITH GRANT OPTION)?;\Z',
        rf'\AALTER (?:"[^"]*"|[^"])* OWNER TO ({_NAME});\Z',
        rf"\ACREATE POLICY {_NAME} ON {_NAME}\.{_NAME}(?: AS RESTRICTIVE)?(?: FOR \w+)? TO ({_NAME}(?:, {_NAME})*)",
    )
)


def rename_roles(sql: str, rename: Callable[[str], str]) -> str:
    """Return the output of pg_dump or pg_restore with each role's name replaced by the result of `rename`."""

    def rename_role(name: re.Match[str]) -> str:
        return name[0] if name[0].upper() == "PUBLIC" else quote_identifier(rename(unquote_identifier(name[0])))

    def rewrite_token(token: re.Match[str]) -> str:
        text = token[0]
        for position in _POSITIONS if token["statement"] else ():
            if found := position.search(text):
                text = text[: found.start(1)] + re.sub(_NAME, rename_role, found[1]) + text[found.end(1) :]
        return text

    return _TOKEN.sub(rewrite_token, sql)


def list_roles(sql: str) -> list[str]:
    """Return the roles that the output of pg_dump names, in order."""
    names: dict[str, str] = {}
    rename_roles(sql, lambda name: names.setdefault(name, name))
    return sorted(names)


@dataclass(frozen=True)
class RoleMapping:
    """The target's role for each role of the source.

    declared: import_roles. existing: whether each of the target's roles is a superuser. owner: the owner of the target database.
    administrators: the source's superusers, the owner of its database, and the account that the import uses.
    """

    declared: Mapping[str, str]
    existing: Mapping[str, bool]
    owner: str
    administrators: Collection[str]

    def find_target_role(self, name: str) -> str:
        """Return the role that takes the place of `name`, or an empty string if there is no suitable one.

        It is never a superuser, as whom a SECURITY DEFINER function would then run. Hosted services call their main user postgres.
        """
        if name in self.declared:
            return self.declared[name] if self._is_application_role(self.declared[name]) else ""
        if self._is_application_role(name):
            return name
        return self.owner if name in self.administrators and self._is_application_role(self.owner) else ""

    def _is_application_role(self, name: str) -> bool:
        return self.existing.get(name) is False and name not in reserved_users.POSTGRESQL
