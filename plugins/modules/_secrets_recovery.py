#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that reads the settings in which a host's services keep secrets, for the action of the same name."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _secrets_recovery
short_description: Make a lost folder of secrets again from the hosts
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Reads on a host the secrets and certificates that its services use, and writes them into the folder on the controller.
    Run it on all hosts.
  - Passwords of applications are on no host, only what checks them. That is taken as the secret, and the passwords stay valid.
  - The private key of the authority is on no host either. The folder gets a new authority beside the one that hosts trust, and is
    left in the rotation's step C(begin); M(holdfast.persistence._tls_rotation) takes the next ones.
  - What the folder has already remains. A secret that is another one on the host is a failure.
options:
  folder:
    description: Folder of secrets on the controller.
    type: path
    required: true
  tls_folder:
    description: Folder of certificates on the controller.
    type: path
    required: true
  tls_dir:
    description: Folder of certificates on the host.
    type: path
    default: /etc/ssl/holdfast
  organization:
    description: Organization in the subject of the new authority.
    type: str
    required: true
  ca_days:
    description: Days for which the new authority is valid.
    type: int
    default: 3650
  postgresql_port:
    description: Port of PostgreSQL, which is a part of its socket's name.
    type: int
    default: 5432
  postgresql_users:
    description: Users of PostgreSQL whose passwords the folder keeps.
    type: list
    elements: str
    default: []
  valkey_users:
    description: Users of Valkey whose passwords the folder keeps.
    type: list
    elements: str
    default: []
attributes:
  check_mode:
    description: Says what would be written.
    support: full
  diff_mode:
    description: Secrets are never shown.
    support: none
"""

EXAMPLES = r"""
- name: Bring secrets and certificates back to the controller
  holdfast.persistence._secrets_recovery:
    folder: /home/operator/inventory/.secrets
    tls_folder: /home/operator/inventory/.secrets/tls
    organization: orders
    postgresql_users: [app]

- name: Say what would come back
  holdfast.persistence._secrets_recovery:
    folder: /home/operator/inventory/.secrets
    tls_folder: /home/operator/inventory/.secrets/tls
    organization: orders
  check_mode: true
"""

RETURN = r"""
written:
  description: Names of the files that were missing in the folder and are there now; in check mode would be.
  returned: success
  type: list
  elements: str
  sample: [etcd_patroni, tls/ca.crt, tls/hosts/node1/etcd.pem]
"""

import glob
import os
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.postgresql.reader import connect, find_driver
from ..module_utils.refusal import Refusal

SETTINGS = (
    "/etc/patroni/config.yml",
    "/etc/pgbouncer/userlist.txt",
    "/etc/pgbackrest.conf",
    "/etc/holdfast/*",
    "/etc/valkey/users.acl",
    "/etc/valkey/valkey-*.conf",
)
SOCKET = "/var/run/postgresql"
VERIFIERS = "SELECT rolname, rolpassword FROM pg_catalog.pg_authid WHERE rolname = ANY(%s) AND rolpassword IS NOT NULL"

ARGUMENTS: dict[str, Any] = {
    "folder": {"type": "path", "required": True},
    "tls_folder": {"type": "path", "required": True},
    "tls_dir": {"type": "path", "default": "/etc/ssl/holdfast"},
    "organization": {"type": "str", "required": True},
    "ca_days": {"type": "int", "default": 3650},
    "postgresql_port": {"type": "int", "default": 5432},
    "postgresql_users": {"type": "list", "elements": "str", "default": []},
    "valkey_users": {"type": "list", "elements": "str", "default": [], "no_log": False},
}


def read(patterns: tuple[str, ...]) -> dict[str, str]:
    """Return the content of the files that there are, by path."""
    found = {}
    for path in (path for pattern in patterns for path in sorted(glob.glob(pattern)) if os.path.isfile(path)):
        with open(path, encoding="utf-8") as stream:
            found[path] = stream.read()
    return found


def verifiers(port: int, users: list[str]) -> dict[str, str]:
    """Return what PostgreSQL checks the passwords of users with, by name. Raises Refusal."""
    driver = find_driver()
    try:
        connection = connect(SOCKET, port)
        with connection.cursor() as cursor:
            cursor.execute(VERIFIERS, (users,))
            return dict(cursor.fetchall())
    except driver.Error as error:
        raise Refusal(f"PostgreSQL of this host: {' '.join(str(error).split())}", "Start it, then run again") from error


def main() -> None:
    """Run the module."""
    module = AnsibleModule(argument_spec=ARGUMENTS, supports_check_mode=True)
    params = module.params
    try:
        files = read((*SETTINGS, os.path.join(params["tls_dir"], "*")))
        users = params["postgresql_users"] if "/etc/patroni/config.yml" in files else []
        module.exit_json(
            changed=False, files=files, verifiers=verifiers(params["postgresql_port"], users) if users else {}
        )
    except (Refusal, OSError, UnicodeDecodeError) as error:
        module.fail_json(msg=f"secrets_recovery: {error}")


if __name__ == "__main__":
    main()
