# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options shared by the modules that write event archives."""

from __future__ import annotations


class ModuleDocFragment:
    """The holdfast.persistence.events_export documentation fragment."""

    DOCUMENTATION = r"""
options:
  cluster:
    description: Cluster name to record in the backup catalog.
    type: str
    default: ''
  parallel:
    description: Number of parallel readers.
      V(0) means one reader if the source is an active database on the primary, and two readers otherwise.
    type: int
    default: 0
  rate:
    description: Maximum write rate in bytes per second. V(0) disables the limit.
    type: int
    default: 0
  recipients:
    description:
      - Public keys (C(age1...)) used to encrypt the files. The manifest is not encrypted. Requires C(age) on the host.
    type: list
    elements: str
    default: []
  level:
    description: The zstd compression level, from 1 to 19.
    type: int
    default: 1
"""
