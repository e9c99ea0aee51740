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
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - The kit is an Ansible Vault file on the controller. Its passphrase is read from E(HOLDFAST_KIT_PASSPHRASE).
options:
  action: {description: Operation to perform., type: str, choices: [write, restore], required: true}
  path: {description: "Path to the kit. If empty, O(action=restore) only checks for missing passphrases.", type: path, default: ""}
attributes:
  check_mode: {description: Validates the kit without writing any files., support: full}
  diff_mode: {description: "Does not return a diff, because the kit contains secrets.", support: none}
"""

EXAMPLES = r"""
- name: Write the recovery kit
  holdfast.persistence._recovery_kit: {action: write, path: orders.kit}

- name: Restore the passphrases into the secrets directory
  holdfast.persistence._recovery_kit: {action: restore, path: orders.kit}
"""

RETURN = r"""
msg: {description: The error message., type: str, returned: failure, sample: recovery_kit is not set}
"""
