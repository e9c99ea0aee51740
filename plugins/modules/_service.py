#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_service` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _service
short_description: Manage a service's files, helper programs and systemd units in one task
author: The holdfast.persistence authors (@holdfast)
description:
  - First removes unwanted units and paths, then installs helper programs and writes files, and finally brings the units to the requested
    state. All steps run in a single module invocation.
  - Entries in O(files), O(units) and O(programs) can be nested lists. An entry is skipped if its C(only_if) key is false.
  - A helper program is stored in C(roles/ROLE/files/NAME.py) and defines a C(main) function. It is installed in
    C(/usr/local/lib/holdfast/programs/NAME) along with the code it imports. The module looks for C(NAME.path), C(NAME.timer) and
    C(NAME.service), in that order, and enables and starts the first one it finds. A service is restarted when its code, settings or unit
    change.
options:
  files:
    description:
      - Files and directories; see O(holdfast.persistence._service_apply#module:files). Each file is replaced atomically.
      - Instead of C(content), an entry can specify C(template) (a template in the role, with optional C(vars)), C(src) (a file in the role)
        or C(lines) (a list of lines).
    type: list
    elements: raw
    default: []
  units:
    description:
      - The systemd units to manage. Each entry requires C(name) and accepts C(state) (V(started) or V(stopped)), C(enabled) and
        C(no_block).
      - A unit is restarted if a file in C(restart_on) has changed since it was loaded, and reloaded if a file in C(reload_on) has changed.
        A change only to comments or to a unit's description does not count, provided that the same task writes the file.
      - C(restart_by) is a command that replaces C(systemctl restart). C(guard) is a command that runs before a restart and must succeed
        within C(guard_timeout) seconds. C(starts) lists the units that this unit activates. A change to their unit files also triggers
        C(systemctl daemon-reload).
      - Actions listed in C(defer), such as C(restart), are skipped, and the affected units are returned in C(deferred).
    type: list
    elements: raw
    default: []
  programs:
    description:
      - Helper programs to manage. Each entry requires C(name) and accepts C(state) (V(present) or V(absent)), C(settings) (written to a
        JSON file that only C(user) can read), C(settings_file), C(sensitive), C(files), and C(command) (the path of a launcher).
      - Secret references are resolved using the same rules as the P(holdfast.persistence._secret_value#lookup) lookup.
    type: list
    elements: raw
    default: []
  kernel_settings:
    description:
      - Runtime kernel settings, keyed by sysctl name or by absolute path under C(/sys).
      - If some settings cannot be changed, for example in a container, the module issues a single warning.
    type: dict
    default: {}
  compare_saved:
    description: >-
      Whether to also compare the host with what the other tasks requested in their previous run. Those that request the same again and
      would do nothing then need no module execution.
    type: bool
    default: false
  absent_units:
    description: Units to stop and disable.
    type: list
    elements: str
    default: []
  absent_paths:
    description: >-
      Paths to delete. System directories and directories that contain a mount point are rejected. If a path is itself a mount point, only
      its contents are deleted.
    type: list
    elements: str
    default: []
"""

EXAMPLES = r"""
# Private module.
"""
