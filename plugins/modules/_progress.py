#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin `progress`."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _progress
short_description: Run a module, and tell how far the work on its host is
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Runs a module as if its own task did. Until the module ends, a line every 10 seconds says what is done of how much, at which rate, and
    the time left, or for how long the work lasts where nobody can know more.
  - The modules of this collection that can take long do so by themselves. This one is for others, such as a command that calls
    C(holdfast-backup).
options:
  module:
    description: Full name of the module.
    type: str
    required: true
  options:
    description: Its options.
    type: dict
    default: {}
attributes:
  check_mode:
    description: As the module does.
    support: partial
  diff_mode:
    description: As the module does.
    support: partial
seealso:
  - module: holdfast.persistence._status
"""

EXAMPLES = r"""
- name: Back up now
  holdfast.persistence._progress:
    module: ansible.builtin.command
    options:
      argv: [holdfast-backup, now]
  become: true

- name: Rebuild an index while the table is in use
  holdfast.persistence._progress:
    module: community.postgresql.postgresql_query
    options:
      login_db: orderdb
      query: REINDEX INDEX CONCURRENTLY orders_by_customer
      autocommit: true
  become: true
  become_user: postgres
"""

RETURN = r"""
msg:
  description: This and everything else is what the module returns.
  type: str
  returned: failure
  sample: "non-zero return code"
"""
