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
author: The holdfast.persistence authors (@holdfast)
description:
  - Displays the command's progress and returns its JSON output.
  - The task reports a change unless C(changed) is false or C(skipped) is true in the output.
options:
  arguments:
    description: The command and its arguments. A mapping is passed as JSON.
    type: list
    elements: raw
    required: true
  identity:
    description: >-
      The values that define the work. If an interrupted run has started a command with the same identity, the task waits for that
      command and returns its result.
    type: list
    elements: raw
  request:
    description: Data to pass to the command on standard input. Use C(no_log) if it contains a secret.
    type: dict
"""

EXAMPLES = r"""
# Private module.
"""
