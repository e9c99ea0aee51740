#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_playbook_spec` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _playbook_spec
short_description: Validate playbook variables and convert them to their declared types
author: The holdfast.persistence authors (@holdfast)
description:
  - Reads the playbook's specification, C(playbooks/specs/NAME.yml), and those of the playbooks it runs. Run it once per play.
  - Reports all errors together, before anything is changed. These include invalid option values, role variables of the wrong type, and
    likely typos in C(--extra-vars). An unknown variable is treated as a typo if its name is similar to a known name or has the same prefix.
  - The task fails if C(--tags) does not match any of the playbook's tags, or if the target groups are empty.
  - Accepts user-defined variables, variables prefixed with C(ansible_), and those listed in C(preflight_extra_variables).
  - If the C(help) variable is true, the task prints the playbook's options and then fails intentionally to stop the run.
  - Returns the C(options), the targeted hosts (C(used)), those that are C(down), and the C(peers) outside C(--limit) that must run.
options:
  playbook:
    description: Playbook name, without the file extension.
    type: str
    required: true
"""

EXAMPLES = r"""
# Private module.
"""
