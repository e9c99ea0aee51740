#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read the configuration files that contain secrets, for the `_secrets_recovery` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _secrets_recovery
short_description: Rebuild a lost secret store from the hosts
author: The holdfast.persistence authors (@holdfast)
description:
  - Reads the secrets and certificates used by a host's services and writes them to the secret store on the controller.
    Run it on all hosts.
  - The action plugin takes the options from C(cluster_plan).
  - Existing files are preserved. The task fails if an existing secret differs from the one on the host.
options:
  tls_dir:
    description: Certificate directory on the host.
    type: path
    required: true
  postgresql_port:
    description: PostgreSQL port, used to locate the Unix socket.
    type: int
    default: 5432
  postgresql_users:
    description: PostgreSQL users whose passwords are stored in the secret store.
    type: list
    elements: str
    default: []
"""

EXAMPLES = r"""
# Private module.
"""

import glob
import os

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.postgresql.client import SqlClient, SqlError

SETTINGS = (
    "/etc/patroni/config.yml",
    "/etc/pgbouncer/userlist.txt",
    "/etc/pgbackrest.conf",
    "/etc/holdfast/*",
    "/etc/valkey/users.acl",
    "/etc/valkey/valkey-*.conf",
)
VERIFIERS = "SELECT rolname, rolpassword FROM pg_catalog.pg_authid WHERE rolname = ANY(%s) AND rolpassword IS NOT NULL"

ARGUMENTS = {
    "tls_dir": {"type": "path", "required": True},
    "postgresql_port": {"type": "int", "default": 5432},
    "postgresql_users": {"type": "list", "elements": "str", "default": []},
}


def read_matching_files(patterns: tuple[str, ...]) -> dict[str, str]:
    """Return the contents of all matching files, keyed by path."""
    found = {}
    for path in (path for pattern in patterns for path in sorted(glob.glob(pattern)) if os.path.isfile(path)):
        with open(path, encoding="utf-8") as stream:
            found[path] = stream.read()
    return found


def read_password_verifiers(port: int, users: list[str]) -> dict[str, str]:
    """Return the PostgreSQL password verifiers, keyed by user name. Raises OperationError."""
    try:
        with SqlClient(port=port).connect() as connection:
            return dict(connection.fetch_rows(VERIFIERS, users))
    except SqlError as error:
        raise OperationError(
            f"the local PostgreSQL query failed: {error.reason}",
            "Start PostgreSQL and rerun the playbook.",
        ) from error


def main() -> None:
    """Run the module."""
    module = AnsibleModule(argument_spec=ARGUMENTS, supports_check_mode=True)
    params = module.params
    try:
        files = read_matching_files((*SETTINGS, os.path.join(params["tls_dir"], "*")))
        users = params["postgresql_users"] if "/etc/patroni/config.yml" in files else []
        module.exit_json(
            changed=False,
            files=files,
            verifiers=read_password_verifiers(params["postgresql_port"], users) if users else {},
        )
    except (OperationError, OSError, UnicodeDecodeError) as error:
        module.fail_json(msg=f"Cannot recover secrets: {error}")


if __name__ == "__main__":
    main()
