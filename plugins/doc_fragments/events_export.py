# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options of the modules that write archives of events."""

from __future__ import annotations


class ModuleDocFragment:
    """The fragment holdfast.persistence.events_export."""

    DOCUMENTATION = r"""
options:
  cluster:
    description: Name of the cluster, for the catalogue.
    type: str
    default: ''
  parallel:
    description: Parts that are read at a time. V(0) means two, and one on a primary whose database others use.
    type: int
    default: 0
  rate:
    description: Bytes a second that are written at most. No limit where V(0).
    type: int
    default: 0
  recipients:
    description:
      - Public keys of age (C(age1...)) for which the files are encrypted. The manifest stays readable. Needs C(age) on the host.
    type: list
    elements: str
    default: []
  level:
    description: Level of zstd, a number from 1 to 19.
    type: int
    default: 1
"""
