#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage etcd users, roles and authentication."""

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_auth
short_description: Manage etcd users and roles and enable authentication
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Creates C(root) and the specified users, each with a role of the same name that grants exactly the specified permissions.
    Updates passwords and permissions as needed, then enables authentication.
  - Other users and roles are not modified.
  - The module can be safely rerun after an interruption.
  - Run this module once per cluster, on a host that can reach the members.
options:
  root_password:
    description: Password for the C(root) user.
    type: str
    required: true
  previous_root_passwords:
    description: Previous C(root) passwords to try during rotation. After logging in, the module sets the password to O(root_password).
    type: list
    elements: str
    default: []
  absent_users:
    description: Users to remove. Roles with the same names are also removed.
    type: list
    elements: str
    default: []
  users:
    description: Users to manage in addition to C(root).
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: Name of the user and its role.
        type: str
        required: true
      password:
        description: Password for the user.
        type: str
        required: true
      permissions:
        description: Permissions granted to the role.
        type: list
        elements: dict
        default: []
        suboptions:
          prefix:
            description: Key prefix to grant access to.
            type: str
            required: true
          kind:
            description: Type of access to grant.
            type: str
            choices: [read, write, readwrite]
            default: readwrite
  wait_timeout:
    description: Maximum number of seconds to wait for a leader to be elected.
    type: float
    default: 30
extends_documentation_fragment:
  - holdfast.persistence.etcd
attributes:
  check_mode:
    description: Reports pending changes. An unreachable cluster is treated as having no users.
    support: full
  diff_mode:
    description: Not supported. RV(steps) lists all changes without exposing secrets.
    support: none
"""

EXAMPLES = r"""
- name: Configure etcd users
  holdfast.persistence.etcd_auth:
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    root_password: "{{ vault_etcd_root_password }}"
    users:
      - name: patroni
        password: "{{ vault_etcd_patroni_password }}"
        permissions:
          - prefix: /service/example/
  run_once: true

- name: Rotate the root password
  holdfast.persistence.etcd_auth:
    endpoints: [https://192.0.2.11:2379, https://192.0.2.12:2379, https://192.0.2.13:2379]
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/etcd-client.pem
    root_password: "{{ vault_etcd_root_password }}"
    previous_root_passwords: ["{{ vault_etcd_previous_root_password }}"]
    users: []
  run_once: true
"""

RETURN = r"""
steps:
  description: Steps performed, in order. In check mode, the steps that would be performed.
  type: list
  elements: str
  returned: always
  sample: [add user root, enable authentication]
"""

import dataclasses

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.etcd.auth import ROOT, AuthState, parse_users, plan_auth_changes
from ..module_utils.etcd.client import (
    WRONG_PASSWORD,
    EtcdClient,
    EtcdError,
    UnreachableError,
    build_argument_spec,
    parse_connection_options,
    retry_transient_errors,
)
from ..module_utils.etcd.observe import read_auth_state


def reconcile_users(module: AnsibleModule) -> dict[str, object]:
    """Plan, apply and verify the changes, then return the module result."""
    params = module.params
    users = parse_users(params["users"])
    connection = parse_connection_options(params | {"username": ROOT, "password": params["root_password"]})
    root_password, absent = params["root_password"], params["absent_users"]
    previous = (*params["previous_root_passwords"], *params["previous_passwords"])
    try:
        wait_timeout = 0 if module.check_mode else params["wait_timeout"]
        client = EtcdClient(dataclasses.replace(connection, previous_passwords=previous))
        state = retry_transient_errors(lambda: read_auth_state(client, users, root_password, absent), wait_timeout)
    except UnreachableError:
        if not module.check_mode:
            raise
        state = AuthState()
    steps = plan_auth_changes(root_password, users, state, absent)
    if steps and not module.check_mode:
        for step in steps:
            client.send_request(step.path, dict(step.body))
        client = EtcdClient(dataclasses.replace(connection, previous_passwords=()))
        after = retry_transient_errors(
            lambda: read_auth_state(client, users, root_password, absent), params["wait_timeout"]
        )
        left = plan_auth_changes(root_password, users, after, absent)
        if left:
            raise EtcdError(
                connection.endpoints[0], f"the authentication change did not take effect: {left[0].description}."
            )
    return {"changed": bool(steps), "steps": [step.description for step in steps]}


def describe_error(error: EtcdError) -> str:
    """Return the error message, with a remedy for known errors."""
    if WRONG_PASSWORD in error.message:
        return f"{error}. Set cluster_etcd_root_password to the current password of the etcd root user."
    if "CommonName of client" in error.message:
        return f"{error}. The client certificate must not have a common name in its subject."
    return str(error)


def main() -> None:
    """Run the module."""
    permission = {
        "prefix": {"type": "str", "required": True},
        "kind": {"type": "str", "choices": ["read", "write", "readwrite"], "default": "readwrite"},
    }
    user = {
        "name": {"type": "str", "required": True},
        "password": {"type": "str", "required": True, "no_log": True},
        "permissions": {"type": "list", "elements": "dict", "default": [], "options": permission},
    }
    module = AnsibleModule(
        argument_spec=build_argument_spec()
        | {
            "root_password": {"type": "str", "required": True, "no_log": True},
            "previous_root_passwords": {"type": "list", "elements": "str", "default": [], "no_log": True},
            "absent_users": {"type": "list", "elements": "str", "default": []},
            "users": {"type": "list", "elements": "dict", "default": [], "options": user},
            "wait_timeout": {"type": "float", "default": 30},
        },
        supports_check_mode=True,
    )
    try:
        module.exit_json(**reconcile_users(module))
    except EtcdError as error:
        module.fail_json(msg=describe_error(error))
    except ValueError as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
