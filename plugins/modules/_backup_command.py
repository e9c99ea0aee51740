#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin `_backup_command`."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _backup_command
short_description: Run a holdfast-backup command
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Displays the command's progress and returns its JSON output.
  - The task reports a change unless C(changed) is false or C(skipped) is true in the output.
options:
  arguments:
    description: The command and its arguments. A mapping is passed as JSON.
    type: list
    elements: raw
    required: true
  request:
    description: Data to pass to the command on standard input. Use C(no_log) if it contains a secret.
    type: dict
attributes:
  check_mode:
    description: Adds C(--check) to the arguments.
    support: full
  diff_mode:
    description: Does not return a diff.
    support: none
"""

EXAMPLES = r"""
- name: Back up Valkey
  holdfast.persistence._backup_command:
    arguments: [now, --engines, valkey]

- name: Export an event store
  holdfast.persistence._backup_command:
    arguments: [events-export]
    request: {kind: marten, database: orderdb, archive: orders}
"""

RETURN = r"""
output:
  description: Parsed JSON output of the command.
  type: dict
  returned: success
  sample: {changed: true, inserted: 86}
"""
