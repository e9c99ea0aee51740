# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Filter that selects the host on which a playbook works with dumps, Valkey backups and drills."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _backup_host
short_description: Select the host that runs the backup jobs
version_added: 0.4.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This filter is private to the collection. It can change or be removed in any release.
  - Returns a list with the first backup host, or else with the first PostgreSQL host that is not down.
options:
  _input:
    description: The hosts of each inventory group.
    type: dict
    required: true
"""

from collections.abc import Callable
from typing import Any

from ..plugin_utils.model.cluster import select_backup_host


class FilterModule:
    """Ansible filter plugin."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filters by name."""
        return {"_backup_host": lambda groups: select_backup_host(groups, groups.get("__left_out", ()))}
