#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that keeps advisory locks from everybody for a while after a standby's promotion."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_lock_delay
short_description: Keep advisory locks from everybody for a while after a standby's promotion
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Applications such as Marten's daemon lead by an advisory lock, which ends with the primary. If nobody gets the lock for a while,
    the old leader stops before a new one starts.
  - Run it as root on the standby that is about to be promoted. The server lets the locks go by itself.
options:
  locks:
    description: The locks by database, each a list of its one or two keys, as M(holdfast.persistence.patroni_switchover) returns them.
    type: dict
    required: true
  seconds:
    description: For how long after the promotion the locks are kept.
    type: float
    default: 12
  patience:
    description: After how many seconds the locks are let go if the standby is not promoted.
    type: float
    default: 120
  socket_dir:
    description: Folder of PostgreSQL's socket.
    type: path
    default: /var/run/postgresql
  port:
    description: PostgreSQL's port.
    type: int
    default: 5432
requirements:
  - psycopg or psycopg2 on the host
attributes:
  check_mode:
    description: Takes no lock.
    support: full
  diff_mode:
    description: Shows the locks.
    support: full
"""

EXAMPLES = r"""
- name: Keep the locks that the primary's clients hold
  holdfast.persistence._postgresql_lock_delay:
    locks: "{{ prepared.locks }}"

- name: Keep one lock for half a minute
  holdfast.persistence._postgresql_lock_delay:
    locks: {orderdb: [[822875848]]}
    seconds: 30
"""

RETURN = r"""
kept:
  description: How many locks are kept.
  type: int
  returned: success
  sample: 1
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.postgresql.lock_delay import delay
from ..module_utils.refusal import Refusal


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "locks": {"type": "dict", "required": True},
            "seconds": {"type": "float", "default": 12},
            "patience": {"type": "float", "default": 120},
            "socket_dir": {"type": "path", "default": "/var/run/postgresql"},
            "port": {"type": "int", "default": 5432},
        },
        supports_check_mode=True,
    )
    lines = [f"{database}: {keys}\n" for database, locks in module.params["locks"].items() for keys in locks]
    try:
        if not module.check_mode:
            delay(**module.params)
    except Refusal as error:
        module.fail_json(msg=str(error))
    module.exit_json(changed=bool(lines), kept=len(lines), diff={"before": "", "after": "".join(lines)})


if __name__ == "__main__":
    main()
