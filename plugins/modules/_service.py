#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin `_service`."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _service
short_description: Manage the files, helper programs and units of a service in one task
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Removes units and paths, installs helper programs, writes files and manages units, in this order and in one module execution.
  - It replaces handlers. C(/run/holdfast/units) records which content of its files each unit has loaded,
    so the next run completes one that was interrupted between writing a file and restarting the unit.
    Without a record, a file counts as loaded if it is older than the unit.
  - An entry of O(files), O(units) or O(programs) can itself be a list of entries. An entry whose key C(only_if) is false is left out.
  - A helper program is a file C(roles/ROLE/files/NAME.py) with a function C(main). It is installed in
    C(/usr/local/lib/holdfast/programs/NAME) with the code that it imports. Of its units C(NAME.path), C(NAME.timer) and C(NAME.service),
    the first that exists is enabled and started. A service is restarted when its code, settings or unit change.
options:
  files:
    description:
      - Files and directories; see O(holdfast.persistence._service_apply#module:files). Each file is replaced atomically.
      - In place of C(content), an entry can have C(template), the name of one of the role's templates, with additional C(vars); C(src),
        the name of one of the role's files; or C(lines), a list.
    type: list
    elements: raw
    default: []
  units:
    description:
      - Units, each with a C(name), and optionally C(state) (V(started) or V(stopped)), C(enabled) and C(no_block).
      - A unit is restarted if it has not loaded a file in its list C(restart_on), and reloaded for one in C(reload_on).
      - C(restart_by) is a command that replaces C(systemctl restart). C(guard) is a command that must succeed before a restart, within
        C(guard_timeout) seconds. C(starts) names the units that this one activates, whose files systemd must also have loaded.
      - A unit that needs one of the actions in its list C(defer), such as C(restart), is left as it is and returned in RV(deferred).
    type: list
    elements: raw
    default: []
  programs:
    description:
      - Helper programs, each with a C(name), and optionally C(state) (V(present) or V(absent)), C(settings) (written as JSON, for C(user)
        only), C(settings_file), C(sensitive), C(files), and C(command) (the path of a launcher).
      - References to secrets are replaced as by P(holdfast.persistence._reveal#lookup).
    type: list
    elements: raw
    default: []
  kernel_settings:
    description:
      - Values for the running kernel, by sysctl name or by absolute path below C(/sys).
      - Settings that the machine does not allow to change, as in a container, cause one warning.
    type: dict
    default: {}
  absent_units:
    description: Units to stop and disable.
    type: list
    elements: str
    default: []
  absent_paths:
    description: Paths to delete. System directories, and those that contain a mount point, are rejected. A mount point itself is emptied.
    type: list
    elements: str
    default: []
attributes:
  check_mode:
    description: Reports what would be installed, written, restarted and deleted. Nothing is deferred.
    support: full
  diff_mode:
    description: Shows the lines that change, except in sensitive files.
    support: full
"""

EXAMPLES = r"""
- name: Configure and start a service
  holdfast.persistence._service:
    files:
      - path: /etc/example.conf
        template: example.conf.j2
    units:
      - name: example.service
        enabled: true
        restart_on: [/etc/example.conf]
        defer: [restart]
  register: example

- name: Restart it on one host at a time
  holdfast.persistence._service:
    units: "{{ example.deferred }}"
  throttle: 1
  when: example.deferred | length > 0
"""

RETURN = r"""
changed_paths:
  description: The files that were written.
  type: list
  elements: str
  returned: success
  sample: [/etc/example.conf]
units:
  description: For each unit, its C(state), and the C(actions) that were taken with their C(reasons).
  type: dict
  returned: success
  sample: {example.service: {state: active, actions: [], reasons: []}}
deferred:
  description: The units that still need an action, as O(units) takes them.
  type: list
  elements: dict
  returned: success
  sample: [{name: example.service, restart_on: [/etc/example.conf]}]
called:
  description: Programs of an earlier release that a unit of another name still starts. They can be deleted once no unit does.
  type: list
  elements: str
  returned: success
  sample: [/usr/local/lib/holdfast/holdfast-backup]
"""
