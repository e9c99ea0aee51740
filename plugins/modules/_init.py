#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_init` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _init
short_description: Validate the options of init.yml, or write its files
author: The holdfast.persistence authors (@holdfast)
description:
  - Runs on the controller. It never replaces a file.
options:
  step:
    description:
      - V(validate) returns the connection variables of each host in C(hosts).
      - V(write) uses the C(__init_probe) variable of each host to write the files to the current directory.
    type: str
    choices: [validate, write]
    required: true
"""

EXAMPLES = r"""
# Private module.
"""
