#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage Patroni's dynamic configuration."""

from __future__ import annotations

DOCUMENTATION = r"""
module: patroni_config
short_description: Manage Patroni's dynamic configuration
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Compares O(config) with the configuration in etcd, applies only the differences, and verifies the result.
  - The module fails without making changes if a key is unknown or if Patroni would silently adjust a timing value.
  - Never restarts PostgreSQL. Settings that require a restart are stored, and RV(pending_restart) lists the affected members.
options:
  config:
    description:
      - Desired configuration, in the format described in the Patroni documentation. A null value removes the key.
      - Durations are in seconds unless the Patroni documentation specifies another unit. Patroni requires C(ttl) >= 20, C(loop_wait) >= 1,
        C(retry_timeout) >= 3, and C(loop_wait) + 2 * C(retry_timeout) <= C(ttl).
    type: dict
    required: true
  purge:
    description:
      - Whether to remove all keys that are not in O(config).
      - C(pause) and C(standby_cluster) are removed only if explicitly set to null. Removing C(pause) enables failover, and
        removing C(standby_cluster) promotes the cluster.
      - To remove a logical slot, explicitly set it to null. C(wal_level) remains V(logical) as long as any logical slot exists.
      - During a logical replication upgrade with C(upgrade_postgresql.yml), the module preserves the C(ignore_slots) entry
        and C(wal_level) setting that the upgrade requires, unless C(ignore_slots) is null or the only key in O(config).
    type: bool
    default: false
  login_unix_socket:
    description:
      - Unix socket directory of a local PostgreSQL server, used to validate PostgreSQL parameters before they are applied.
        Validation is skipped if this option is omitted or the server does not respond.
    type: path
  login_port:
    description: PostgreSQL port, which determines the socket file name.
    type: int
    default: 5432
    version_added: 0.2.0
  login_user:
    description: PostgreSQL superuser to connect as. The server must allow the system user to log in as this role.
    type: str
    default: postgres
  extension_prefixes:
    description: Parameter prefixes to accept for extensions that the server has not loaded yet.
    type: list
    elements: str
    default: []
extends_documentation_fragment:
  - holdfast.persistence.patroni
attributes:
  check_mode:
    description: Returns the patch without applying it.
    support: full
  diff_mode:
    description: Shows the full configuration before and after the change.
    support: full
"""

EXAMPLES = r"""
- name: Set the HA loop timing and PostgreSQL parameters
  holdfast.persistence.patroni_config:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
    config:
      ttl: 20
      loop_wait: 5
      retry_timeout: 5
      postgresql:
        parameters:
          max_connections: 200
          log_statement: null

- name: Configure a standby cluster
  holdfast.persistence.patroni_config:
    url: https://192.0.2.11:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
    config:
      standby_cluster: {host: 198.51.100.11, port: 5432}
"""

RETURN = r"""
patch:
  description: The patch that was applied, or would be applied in check mode. Null values remove keys.
  type: dict
  returned: success
  sample: {ttl: 20}
config:
  description: The full resulting configuration, or the predicted configuration in check mode.
  type: dict
  returned: success
  sample: {ttl: 20, loop_wait: 5, retry_timeout: 5, postgresql: {parameters: {max_connections: 200}}}
pending_restart:
  description: Names of the members with a pending restart when the module finished.
  type: list
  elements: str
  returned: success
  sample: [node1, node2, node3]
"""

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import AggregateError, OperationError
from ..module_utils.patroni.cluster import parse_cluster
from ..module_utils.patroni.config import (
    apply_patch,
    compute_patch,
    preserve_logical_slots,
    preserve_upgrade_settings,
    validate_config,
)
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.rest import PatroniError
from ..module_utils.postgresql.admin_session import read_setting_definitions
from ..module_utils.postgresql.settings import validate_parameters


def validate_pg_parameters(params: dict[str, Any], config: Mapping[str, Any]) -> None:
    """Validate PostgreSQL parameters against the running server. Raises AggregateError."""
    settings = read_setting_definitions(params) if params["login_unix_socket"] else None
    parameters = (config.get("postgresql") or {}).get("parameters") or {}
    if settings and (found := tuple(validate_parameters(parameters, settings, params["extension_prefixes"]))):
        raise AggregateError(found)


def reconcile_dynamic_config(module: AnsibleModule) -> dict[str, object]:
    """Apply and verify the configuration, and return the module result. Raises PatroniError and AggregateError."""
    purge = module.params["purge"]
    client = create_client(module.params)
    before = client.get("/config")
    desired = preserve_logical_slots(before, preserve_upgrade_settings(before, module.params["config"]))
    patch = compute_patch(before, desired, purge=purge)
    after = apply_patch(before, patch)
    validate_config(desired, after)
    validate_pg_parameters(module.params, after)
    if patch and not module.check_mode:
        # Verify against the PATCH response, because GET /config can lag by one HA cycle.
        after = client.patch("/config", patch)
        if left := compute_patch(after, desired, purge=purge):
            raise PatroniError(
                client.url,
                f"the stored configuration is missing {left}",
                "Rerun the playbook, or check Patroni's journal",
            )
    cluster = parse_cluster(client.get("/cluster"))
    return {
        "changed": bool(patch),
        "patch": patch,
        "config": after,
        "pending_restart": [member.name for member in cluster.members_pending_restart],
        "diff": {"before": before, "after": after},
    }


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec=build_argument_spec(
            config={"type": "dict", "required": True},
            purge={"type": "bool", "default": False},
            login_unix_socket={"type": "path"},
            login_port={"type": "int", "default": 5432},
            login_user={"type": "str", "default": "postgres"},
            extension_prefixes={"type": "list", "elements": "str", "default": []},
        ),
        supports_check_mode=True,
    )
    try:
        module.exit_json(**reconcile_dynamic_config(module))
    except AggregateError as error:
        module.fail_json(
            msg=f"The Patroni configuration is invalid and was not applied: {error}", problems=list(error.problems)
        )
    except (PatroniError, OperationError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
