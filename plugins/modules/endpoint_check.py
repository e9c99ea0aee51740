#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Verify that applications can log in."""

from __future__ import annotations

DOCUMENTATION = r"""
module: endpoint_check
short_description: Verify that applications can log in with their credentials
version_added: 0.2.0
author: The holdfast.persistence authors (@holdfast)
description:
  - Logs in to each PostgreSQL connection pool and Valkey node that an application uses, and reports any failures.
  - Runs on a cluster host using that host's certificate, and makes no changes.
  - An unreachable endpoint is not reported as a problem if the same login succeeds on another endpoint, because client drivers fail over to
    a reachable endpoint.
options:
  postgresql:
    description: PostgreSQL connection pools to check.
    type: list
    elements: dict
    default: []
    suboptions:
      host:
        description: Address of the connection pooler.
        type: str
        required: true
      port:
        description: Port of the connection pooler.
        type: int
        required: true
      database:
        description: Database name that clients connect to.
        type: str
        required: true
      user:
        description: User to log in as.
        type: str
        required: true
      password:
        description: Password for the user.
        type: str
        required: true
  valkey:
    description: Valkey nodes to check.
    type: list
    elements: dict
    default: []
    suboptions:
      host:
        description: Address of the node.
        type: str
        required: true
      port:
        description: Port of the node.
        type: int
        required: true
      user:
        description: User to log in as.
        type: str
        required: true
      password:
        description: Password for the user.
        type: str
        required: true
  ca_cert:
    description: PEM file containing the CA certificates used to verify the servers.
    type: path
    required: true
  client_cert:
    description: PEM file containing the client certificate and private key.
    type: path
    required: true
extends_documentation_fragment:
  - holdfast.persistence.read_only
"""

EXAMPLES = r"""
- name: Test an application's credentials
  holdfast.persistence.endpoint_check:
    postgresql:
      - {host: 192.0.2.10, port: 6432, database: orderdb, user: orders, password: "{{ orders_password }}"}
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem

- name: Log in to a Valkey node
  holdfast.persistence.endpoint_check:
    valkey:
      - {host: 192.0.2.20, port: 6379, user: orders, password: "{{ orders_cache_password }}"}
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/valkey.pem
"""

RETURN = r"""
problems:
  description: One message per failed login. Failed logins do not cause the module to fail.
  type: list
  elements: str
  returned: success
  sample: ["orders cannot log in to orderdb at 192.0.2.10:6432: password authentication failed"]
unreachable_endpoints:
  description: Unreachable endpoints. These are not reported as problems if the same user can log in through another endpoint.
  type: list
  elements: str
  returned: success
  sample: ["192.0.2.21:7001"]
"""

import socket
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.postgresql.client import SqlClient, SqlError, build_tls_parameters, load_driver
from ..module_utils.valkey.connection import Client, ConnectionOptions, Endpoint, ValkeyError

SECONDS = 10
LOGIN_OPTIONS = {
    "host": {"type": "str", "required": True},
    "port": {"type": "int", "required": True},
    "user": {"type": "str", "required": True},
    "password": {"type": "str", "required": True, "no_log": True},
}


def probe_postgresql(place: Mapping[str, Any], files: Mapping[str, str]) -> str:
    """Log in to a connection pool and run a test query. Return the error, or an empty string on success."""
    login = (place["user"], place["password"], build_tls_parameters(files))
    client = SqlClient(place["host"], place["port"], *login, settings=None, connect_timeout=SECONDS)
    try:
        connection = client.connect(place["database"])
    except SqlError as error:
        return (
            f"{place['user']} cannot log in to {place['database']} at {place['host']}:{place['port']}: {error.reason}"
        )
    try:
        connection.execute("SELECT 1")
    except SqlError as error:
        return f"{place['user']} cannot query {place['database']} at {place['host']}:{place['port']}: {error.reason}"
    finally:
        connection.close()
    return ""


def probe_valkey(place: Mapping[str, Any], files: Mapping[str, Any]) -> str:
    """Log in to a Valkey node. Return the error, or an empty string on success."""
    options = ConnectionOptions(username=place["user"], password=place["password"], tls=True, timeout=SECONDS, **files)
    try:
        Client(Endpoint(place["host"], place["port"]), options).close()
    except ValkeyError as error:
        return f"{place['user']} cannot log in to Valkey: {' '.join(str(error).split())}"
    return ""


def is_unreachable(place: Mapping[str, Any]) -> bool:
    """Return whether the endpoint is unreachable."""
    try:
        socket.create_connection((place["host"], place["port"]), SECONDS).close()
    except OSError:
        return True
    return False


def list_endpoint_problems(
    places: Sequence[Mapping[str, Any]], problems: Sequence[str], silent: Sequence[bool]
) -> list[str]:
    """Return the problems, ignoring unreachable endpoints if the same login succeeded elsewhere.

    The arguments are parallel sequences of endpoints, errors (empty on success) and unreachable flags.
    """
    served = {_get_user_and_database(place) for place, problem in zip(places, problems, strict=True) if not problem}
    found = zip(places, problems, silent, strict=True)
    return [
        problem
        for place, problem, is_down in found
        if problem and not (is_down and _get_user_and_database(place) in served)
    ]


def _get_user_and_database(place: Mapping[str, Any]) -> tuple[str, str]:
    return place["user"], place.get("database", "")


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "postgresql": {
                "type": "list",
                "elements": "dict",
                "default": [],
                "options": {**LOGIN_OPTIONS, "database": {"type": "str", "required": True}},
            },
            "valkey": {"type": "list", "elements": "dict", "default": [], "options": LOGIN_OPTIONS, "no_log": False},
            "ca_cert": {"type": "path", "required": True},
            "client_cert": {"type": "path", "required": True},
        },
        supports_check_mode=True,
    )
    files = {name: module.params[name] for name in ("ca_cert", "client_cert")}
    try:
        if module.params["postgresql"]:
            load_driver()
    except OperationError as error:
        module.fail_json(msg=str(error))
    places = [*module.params["postgresql"], *module.params["valkey"]]
    with ThreadPoolExecutor(max_workers=16) as workers:
        found = [
            *workers.map(lambda place: probe_postgresql(place, files), module.params["postgresql"]),
            *workers.map(lambda place: probe_valkey(place, files), module.params["valkey"]),
        ]
        silent = list(workers.map(lambda place, problem: bool(problem) and is_unreachable(place), places, found))
    down = {f"{place['host']}:{place['port']}" for place, is_down in zip(places, silent, strict=True) if is_down}
    module.exit_json(
        changed=False, problems=list_endpoint_problems(places, found, silent), unreachable_endpoints=sorted(down)
    )


if __name__ == "__main__":
    main()
