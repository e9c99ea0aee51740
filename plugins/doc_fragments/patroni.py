# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options shared by the Patroni modules."""

from __future__ import annotations


class ModuleDocFragment:
    """The connection options, and a section for the modules that pause PgBouncer."""

    DOCUMENTATION = r"""
options:
  url:
    description: REST API URL of any cluster member, for example V(https://192.0.2.11:8008).
    type: str
    required: true
  ca_cert:
    description: Path to the CA certificate used to verify the member's certificate.
    type: path
    required: true
  client_cert:
    description: Path to a PEM file containing the client certificate and its private key.
    type: path
    required: true
  config_file:
    description:
      - Path to the local Patroni configuration file. Write requests use the credentials from its C(restapi) section.
      - If the file does not exist, no credentials are sent.
    type: path
    default: /etc/patroni/config.yml
  timeout:
    description: Timeout in seconds for each request.
    type: float
    default: 5.0
"""

    POOLS = r"""
options:
  pools:
    description: PgBouncer instances to pause while the primary changes.
    type: dict
    suboptions:
      hosts:
        description: Mapping of load balancer names to addresses.
        type: dict
        required: true
      port:
        description: PgBouncer's port.
        type: int
        default: 6432
      user:
        description: Console user. Must be listed in PgBouncer's C(admin_users).
        type: str
        default: pgbouncer_console
      password:
        description: Password for the console user.
        type: str
        required: true
      pause_timeout:
        description: Maximum number of seconds to wait for open transactions before canceling the pause and the operation.
        type: float
        default: 5
"""
