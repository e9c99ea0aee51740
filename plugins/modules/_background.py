#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_background` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _background
short_description: Run the collection's long-running modules under systemd
author: The holdfast.persistence authors (@holdfast)
description:
  - C(meta/runtime.yml) routes restores, backups and upgrades through this action plugin, which also prints their progress.
  - The module runs in a transient scope unit, and continues if the connection or the controller is lost.
options: {}
"""

EXAMPLES = r"""
# Private module.
"""
