#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_module` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _module
short_description: Run the collection's modules with a bytecode cache
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - C(meta/runtime.yml) routes other modules through the C(_module) action plugin. Do not call this module directly.
  - If pipelining is enabled, modules that run as root cache their bytecode in C(/run/holdfast-bytecode), even in check mode.
options: {}
attributes:
  check_mode:
    description: Support depends on the module being run.
    support: partial
  diff_mode:
    description: Support depends on the module being run.
    support: partial
"""

EXAMPLES = r"""
- name: Read the backup catalog
  holdfast.persistence.backup_info:

- name: Reread the backup catalog using cached bytecode
  holdfast.persistence.backup_info:
"""

RETURN = r"""
msg:
  description: The message returned by the underlying module.
  type: str
  returned: failure
  sample: The cluster is not in the expected state.
"""
