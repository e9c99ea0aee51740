#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that keeps one systemd unit enabled, running, and running with the files that are on disk."""

from __future__ import annotations

DOCUMENTATION = r"""
module: unit
short_description: Keep a systemd unit enabled and running with the files that are on disk
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Enables, starts, restarts, reloads or stops one systemd unit, whatever is needed and nothing else.
  - It takes the place of handlers. It remembers in C(/run/holdfast/units) which content of the files in
    O(restart_on) and O(reload_on) the running process has loaded, so that a playbook that was killed between
    writing a file and restarting the unit is completed by the next run.
  - Without a memory (the unit was started by somebody else, or the host booted) a file counts as loaded if it has not
    changed since the unit started.
  - C(systemctl daemon-reload) is done where the unit's own file or a drop-in changed.
options:
  name:
    description: Full name of the unit, with its type, for example V(etcd.service).
    type: str
    required: true
  state:
    description:
      - V(started) also restarts or reloads where the files changed.
      - A unit whose C(Condition…=) lines forbid the start is left alone, RV(skipped_by_condition) says so.
    type: str
    choices: [started, stopped]
    default: started
  enabled:
    description: Whether the unit starts at boot. Unchanged if not given.
    type: bool
  restart_on:
    description: Paths of files; the unit is restarted if one of them is not as the running process loaded it.
    type: list
    elements: path
    default: []
  reload_on:
    description:
      - Paths of files; the unit is reloaded if one of them is not as the running process loaded it.
      - A unit that has no reload is restarted.
    type: list
    elements: path
    default: []
  starts:
    description:
      - Full names of units that this one starts, as a timer does its service. C(systemctl daemon-reload) is done where systemd has not
        loaded their files as they are on disk, too.
    type: list
    elements: str
    default: []
  restart_by:
    description:
      - Command that lets a new process take the place of one that runs, without an end in between, in place of C(systemctl restart).
      - The unit keeps its invocation. Where it does not run it is started.
    type: list
    elements: str
    default: []
    version_added: 0.2.0
  no_block:
    description:
      - Do not wait until a start, restart or stop is finished.
      - For members of a cluster that become ready only together.
    type: bool
    default: false
  pending:
    description:
      - Paths of files that would have changed in check mode, so that the restart or the reload is announced. Paths that are neither in
        O(restart_on) nor in O(reload_on) don't count.
      - Has no effect outside check mode, where the files tell by themselves.
    type: list
    elements: path
    default: []
  guard:
    description:
      - Command that must succeed before a running unit is restarted, for example a health check of its cluster.
      - Use it with C(throttle=1), so that one member is down at a time, and none after a restart that went wrong.
    type: list
    elements: str
    default: []
  guard_timeout:
    description: Seconds to wait until O(guard) succeeds.
    type: int
    default: 60
attributes:
  check_mode:
    description: Says what would be done and does nothing.
    support: full
  diff_mode:
    description: Shows the state before and after.
    support: full
"""

EXAMPLES = r"""
- name: Write the configuration
  ansible.builtin.template:
    src: example.conf.j2
    dest: /etc/example.conf
    mode: "0644"
  register: example_configuration

- name: Run the service with it
  holdfast.persistence.unit:
    name: example.service
    enabled: true
    restart_on: [/etc/example.conf]
    reload_on: [/etc/ssl/example.pem]
    pending: "{{ example_configuration is changed | ternary(['/etc/example.conf'], []) }}"
"""

RETURN = r"""
actions:
  description: What was done, in its order; in check mode what would be done.
  type: list
  elements: str
  returned: always
  sample: [daemon_reload, enable, restart]
reasons:
  description: Why, one line for each finding.
  type: list
  elements: str
  returned: always
  sample: [/etc/example.conf is not as the running unit loaded it]
state:
  description: The unit's ActiveState at the end.
  type: str
  returned: always
  sample: active
skipped_by_condition:
  description: Whether a C(Condition…=) line of the unit forbids its start on this host.
  type: bool
  returned: always
  sample: false
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.holdfast.persistence.plugins.module_utils.refusal import Refusal
from ansible_collections.holdfast.persistence.plugins.module_utils.systemd.keep import UNIT, keep_unit


def main() -> None:
    """Run the module."""
    module = AnsibleModule(argument_spec=UNIT, supports_check_mode=True)
    try:
        module.exit_json(**keep_unit(module, module.params))
    except Refusal as error:
        module.fail_json(msg=str(error), unit=module.params["name"])
    except OSError as error:
        module.fail_json(msg=f"{module.params['name']}: {error}")


if __name__ == "__main__":
    main()
