# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Filter that makes the statements by which databases are open to their own users alone."""

from __future__ import annotations

DOCUMENTATION = r"""
name: database_admission
short_description: Statements that close databases to all but their own users
version_added: 0.2.0
author: The holdfast.persistence authors (@holdfast)
description:
  - Takes C(CONNECT) and C(TEMPORARY) from C(PUBLIC), on the given databases, C(postgres) and C(template1).
  - Each statement can be repeated. The first and the last one are the same query, whose answer differs if the others changed anything.
options:
  _input:
    description: Elements of C(patroni_databases).
    type: list
    elements: dict
    required: true
  inherit:
    description: Whether the users who exist get what C(PUBLIC) had. Otherwise the tier's users and those of each database get their rights.
    type: bool
    default: false
"""

EXAMPLES = r"""
- name: Show how a database admits a second user
  ansible.builtin.debug:
    msg: "{{ [{'name': 'orderdb', 'users': ['reports']}] | holdfast.persistence.database_admission }}"
"""

RETURN = r"""
_value:
  description: The statements.
  type: list
  elements: str
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.admission import (
    STATE,
    declaring,
    inheriting,
)


def database_admission(databases: Sequence[Mapping[str, Any]], inherit: bool = False) -> list[str]:
    """Return the statements."""
    return [STATE, *(inheriting if inherit else declaring)(databases), STATE]


class FilterModule:
    """The filters of this file, by name."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return them."""
        return {"database_admission": database_admission}
