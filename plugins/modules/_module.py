#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin `_module`."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _module
short_description: Run the collection's modules with a bytecode cache
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - C(meta/runtime.yml) routes modules to the action plugin of this name. No task calls it directly.
  - With pipelining, a module that runs as root keeps its compiled code in C(/run/holdfast-bytecode), also in check mode.
options: {}
attributes:
  check_mode:
    description: As the routed module does.
    support: partial
  diff_mode:
    description: As the routed module does.
    support: partial
"""

EXAMPLES = r"""
- name: Read the backup catalog
  holdfast.persistence.backup_info:

- name: Read it again, without compiling the module
  holdfast.persistence.backup_info:
"""

RETURN = r"""
msg:
  description: The result is that of the routed module.
  type: str
  returned: failure
  sample: The cluster is not as expected
"""
