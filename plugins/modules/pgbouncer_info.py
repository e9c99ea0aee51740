#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather information about PgBouncer pools and databases."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pgbouncer_info
short_description: Gather information about PgBouncer pools and databases
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Reads C(SHOW POOLS), C(SHOW DATABASES) and C(SHOW SERVERS) from the PgBouncer admin console over a Unix socket.
  - The module must run as root or as the PgBouncer system user. When run as root, it switches to that user to connect. No password is
    required.
requirements:
  - psycopg2 or psycopg (3) on the host
options:
  socket:
    description: Path to PgBouncer's Unix socket. If the C(pgbouncer) role runs several processes, the module returns their totals.
    type: path
    default: /run/postgresql/.s.PGSQL.6432
  user:
    description: System user that PgBouncer runs as. Defaults to the owner of O(socket).
    type: str
    default: ""
  fail_on_error:
    description: Whether to fail if PgBouncer does not respond. If V(false), the reason is returned in RV(error) instead.
    type: bool
    default: true
  timeout:
    description: Timeout for each console command, in seconds.
    type: float
    default: 5
extends_documentation_fragment:
  - holdfast.persistence.read_only
"""

EXAMPLES = r"""
- name: Gather pool status
  holdfast.persistence.pgbouncer_info:
  become: true
  register: pools

- name: Verify that client wait times are under five seconds
  ansible.builtin.assert:
    that: pools.pools | map(attribute='longest_wait') | max < 5
"""

RETURN = r"""
error:
  description: Connection error, or an empty string if PgBouncer responded.
  type: str
  returned: success
  sample: "/run/postgresql/.s.PGSQL.6432: No such file or directory"
version:
  description: PgBouncer's version.
  type: str
  returned: success
  sample: PgBouncer 1.24.1
pools:
  description: Statistics for each pool (database and user pair) that has open connections. C(longest_wait) is in seconds.
  type: list
  elements: dict
  returned: success
  sample:
    - database: orderdb
      user: orderuser
      mode: transaction
      clients_active: 8
      clients_waiting: 0
      servers_active: 4
      servers_idle: 1
      longest_wait: 0.0
databases:
  description: Configured databases, including their target address and pause state.
  type: list
  elements: dict
  returned: success
  sample:
    - {name: orderdb, address: "127.0.0.1:5000", paused: false, disabled: false, connections: 5, pool_size: 20}
servers:
  description: Server connections, each with its PostgreSQL backend PID.
  type: list
  elements: dict
  returned: success
  sample:
    - {pid: 4711, database: orderdb, user: orderuser, pool: orderdb_ro, mode: transaction}
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.pgbouncer.local_console import read_pool_status


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "socket": {"type": "path", "default": "/run/postgresql/.s.PGSQL.6432"},
            "user": {"type": "str", "default": ""},
            "fail_on_error": {"type": "bool", "default": True},
            "timeout": {"type": "float", "default": 5},
        },
        supports_check_mode=True,
    )
    try:
        result = read_pool_status(module.params["socket"], module.params["user"], module.params["timeout"])
    except OperationError as error:
        if module.params["fail_on_error"]:
            module.fail_json(msg=f"Cannot query PgBouncer: {error}. Check the service with systemctl status pgbouncer.")
        result = {"error": str(error), "version": "", "pools": [], "databases": [], "servers": []}
    module.exit_json(changed=False, **result)


if __name__ == "__main__":
    main()
