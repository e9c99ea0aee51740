# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Attributes shared by the modules that only gather information."""

from __future__ import annotations


class ModuleDocFragment:
    """The holdfast.persistence.read_only documentation fragment and its section for health checks."""

    DOCUMENTATION = r"""
attributes:
  check_mode:
    description: This module makes no changes and returns the same result in check mode.
    support: full
  diff_mode:
    description: This module does not return a diff.
    support: none
"""

    CHECK = r"""
options:
  fail_on:
    description: Minimum severity that fails the task. With V(none), findings never cause a failure.
    type: str
    choices: [none, warning, critical]
    default: critical
"""
