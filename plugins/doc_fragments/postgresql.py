# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options shared by the modules that log in to the local PostgreSQL server."""

from __future__ import annotations


class ModuleDocFragment:
    """The holdfast.persistence.postgresql documentation fragment and its pools section."""

    DOCUMENTATION = r"""
options:
  login_unix_socket:
    description: Directory containing the PostgreSQL Unix socket.
    type: path
    default: /var/run/postgresql
  login_port:
    description: PostgreSQL port, which determines the socket file name.
    type: int
    default: 5432
  login_user:
    description: Superuser to log in as.
    type: str
    default: postgres
requirements:
  - psycopg (3) or psycopg2 on the host that runs the module
"""

    POOLS = r"""
options:
  pools:
    description: PgBouncer instances in front of the cluster.
    type: dict
    suboptions:
      hosts:
        description: PgBouncer addresses, keyed by host name.
        type: dict
        required: true
      port:
        description: PgBouncer port.
        type: int
        default: 6432
      user:
        description: PgBouncer admin console user.
        type: str
        default: pgbouncer_console
      password:
        description: Password for the admin console user.
        type: str
        required: true
      ca_cert:
        description: Path to the CA certificates.
        type: path
        required: true
      client_cert:
        description: Path to a PEM file containing the client certificate and private key.
        type: path
        required: true
"""
