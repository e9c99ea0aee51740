#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_recovery_kit` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _recovery_kit
short_description: Write a recovery kit or restore passphrases from one
author: The holdfast.persistence authors (@holdfast)
description:
  - The kit is an Ansible Vault file on the controller. Its passphrase is read from E(HOLDFAST_KIT_PASSPHRASE).
options:
  action: {description: Operation to perform., type: str, choices: [write, restore], required: true}
  path: {description: "Path to the kit. If empty, O(action=restore) only checks for missing passphrases.", type: path, default: ""}
"""

EXAMPLES = r"""
# Private module.
"""
