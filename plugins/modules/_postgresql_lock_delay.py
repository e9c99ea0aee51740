#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Hold advisory locks temporarily after a standby is promoted."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_lock_delay
short_description: Hold advisory locks temporarily after a standby is promoted
author: The holdfast.persistence authors (@holdfast)
description:
  - Runs on the standby that is about to be promoted. The server releases the locks when the delay expires.
options:
  locks:
    description: Advisory locks grouped by database, as returned by M(holdfast.persistence.patroni_switchover). Each lock is a list of one
      or two keys.
    type: dict
    required: true
  seconds:
    description: Number of seconds to hold the locks after promotion.
    type: float
    default: 12
  promotion_timeout:
    description: Maximum number of seconds to wait for promotion before releasing the locks.
    type: float
    default: 120
  socket_dir:
    description: Directory containing the PostgreSQL Unix socket.
    type: path
    default: /var/run/postgresql
  port:
    description: PostgreSQL port.
    type: int
    default: 5432
"""

EXAMPLES = r"""
# Private module.
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.postgresql.lock_delay import hold_locks_on_standby


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "locks": {"type": "dict", "required": True},
            "seconds": {"type": "float", "default": 12},
            "promotion_timeout": {"type": "float", "default": 120},
            "socket_dir": {"type": "path", "default": "/var/run/postgresql"},
            "port": {"type": "int", "default": 5432},
        },
        supports_check_mode=True,
    )
    lines = [f"{database}: {keys}\n" for database, locks in module.params["locks"].items() for keys in locks]
    try:
        if not module.check_mode:
            hold_locks_on_standby(**module.params)
    except OperationError as error:
        module.fail_json(msg=str(error))
    module.exit_json(changed=bool(lines), kept=len(lines), diff={"before": "", "after": "".join(lines)})


if __name__ == "__main__":
    main()
