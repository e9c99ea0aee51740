#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_progress` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _progress
short_description: Print the progress of the collection's long-running modules
author: The holdfast.persistence authors (@holdfast)
description:
  - C(meta/runtime.yml) routes the long-running modules through this action plugin.
  - Prints the progress, rate and remaining time every 10 seconds, or the elapsed time if no progress information is available.
options: {}
"""

EXAMPLES = r"""
# Private module.
"""
