#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_password_rotation` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _password_rotation
short_description: Perform one password rotation step in the secret store
author: The holdfast.persistence authors (@holdfast)
description:
  - Runs on the controller and reads the secret names from C(cluster_plan). Each step is safe to repeat.
options:
  engine:
    description: Service to rotate passwords for.
    type: str
    choices: [patroni, valkey]
    required: true
  step:
    description: V(begin) validates any supplied passwords and generates the rest, V(switch) activates the new passwords, and V(finish)
      deletes the
      old ones.
    type: str
    choices: [begin, switch, finish]
    required: true
"""

EXAMPLES = r"""
# Private module.
"""
