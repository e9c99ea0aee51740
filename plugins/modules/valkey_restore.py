#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore a Valkey cluster from a backup."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_restore
short_description: Restore a backup into a Valkey cluster with any number of shards
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Restores a backup created by M(holdfast.persistence.valkey_backup) into a running cluster. The shard counts do not have to
    match, because each key is sent to the current owner of its slot.
  - The module loads the backup files into temporary local servers, each listening only on a private Unix socket, and copies the keys from
    there to the cluster. TTLs and functions are restored along with the keys. Users and settings are managed through the inventory and are
    not restored.
  - After the restore, the module verifies the key count. It also checks the values and expiration times of a random sample of keys.
  - The restore can safely be interrupted at any point. Progress is saved alongside the backups, so the next run can resume or roll back.
  - Before changing anything, the module verifies SHA-256 checksums, version compatibility, available memory and slot coverage.
options:
  backup_dir:
    description:
      - Backup directory on this host.
      - The module drops root privileges only when restoring from the directory used by the host's backup jobs. For any other directory, the
        module and its temporary servers run as the task's user.
    type: path
    required: true
  cluster:
    description: Cluster name to record in the pre-restore backup of the existing data.
    type: str
    required: true
  label:
    description: Label of the backup to restore. By default, the module resumes an incomplete restore or uses the latest valid backup.
    type: str
    default: ""
  action:
    description:
      - V(restore) starts or resumes a restore.
      - V(rollback) undoes the last restore. It flushes the cluster and loads the pre-restore backup, if one was taken.
        If the restore has not changed any keys, the data is left as it is.
    type: str
    choices: [restore, rollback]
    default: restore
  existing:
    description:
      - How to handle existing keys. V(refuse) fails unless the cluster is empty.
      - V(replace) overwrites existing keys but keeps those that are not in the backup. V(flush) deletes all keys first.
        With V(replace) or V(flush), the existing data is backed up beforehand.
    type: str
    choices: [refuse, replace, flush]
    default: refuse
  unfinished:
    description:
      - What to do if an earlier restore is unfinished. Clients may have changed the keys that it has restored.
      - V(resume) continues it without loading those keys again, and fails if there is no such restore. V(auto) then starts a new one.
      - V(restart) starts over and requires O(label). V(fail) changes nothing.
      - With V(fail) or V(restart), an unfinished rollback starts over.
    type: str
    choices: [fail, resume, restart, auto]
    default: auto
    version_added: 0.4.0
  compare:
    description: Number of keys per shard whose values and expiration times are verified against the backup. V(0) verifies all keys.
    type: int
    default: 1000
  parallel:
    description: Maximum number of shards to restore in parallel. Reduced automatically if the host does not have enough memory.
    type: int
    default: 2
  time_budget:
    description: Time limit in seconds. When the limit is reached, the module returns RV(remaining) and must be rerun to
      continue. Unlimited by default.
    type: float
  server_program:
    description: Executable for the temporary servers that load the backup files.
    type: str
    default: valkey-server
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.seeds
  - holdfast.persistence.valkey.sentinel
attributes:
  check_mode:
    description: Reports which backup would be restored. Fails if the restore is not possible.
    support: full
  diff_mode:
    description: Not supported.
    support: none
seealso:
  - module: holdfast.persistence.valkey_backup
"""

EXAMPLES = r"""
- name: Restore the latest backup into an empty cluster
  holdfast.persistence.valkey_restore:
    nodes: [198.18.0.11:7001, 198.18.0.12:7001, 198.18.0.13:7001]
    cluster: orders
    backup_dir: /var/lib/holdfast/backup
    username: admin
    password: "{{ cluster_valkey_admin_password }}"
    tls: true
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/backup.pem
    time_budget: 30
  register: restored
  until: restored is failed or restored.remaining == 0
  retries: 1000
  delay: 0

- name: Preview the restore of a specific backup
  holdfast.persistence.valkey_restore:
    nodes: [198.18.0.11:7001, 198.18.0.12:7001, 198.18.0.13:7001]
    cluster: orders
    backup_dir: /var/lib/holdfast/backup
    label: 20261126T041243Z
  check_mode: true
"""

RETURN = r"""
label:
  description: Label of the restored backup.
  type: str
  returned: success
  sample: 20261126T041243Z
key_count:
  description: Number of keys restored so far, including keys restored in previous runs.
  type: int
  returned: success
  sample: 600
keys_total:
  description: Number of keys in the backup, including those that have since expired.
  type: int
  returned: success
  sample: 600
remaining:
  description: Number of keys left to restore. Does not reach V(0) until the restore is complete and verified.
  type: int
  returned: success
  sample: 0
compared:
  description: Number of keys whose values and expiration times were verified.
  type: int
  returned: success
  sample: 583
before:
  description: Label of the pre-restore backup, if the cluster contained data.
  type: str
  returned: success
  sample: 20261126T041301Z
emptied:
  description: Whether a rollback deleted all keys because the cluster was empty before the restore.
  type: bool
  returned: success
  sample: false
seconds:
  description: Elapsed time in seconds.
  type: float
  returned: success
  sample: 2.3
keys_per_second:
  description: Average number of keys restored per second.
  type: float
  returned: success
  sample: 4120.5
"""

import contextlib
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.runner import STORE_LOCK
from ..module_utils.backup.scheduling import context as contexts
from ..module_utils.backup.storage import service_user
from ..module_utils.backup.valkey import backup_planning, restore_planning, temporary_server
from ..module_utils.backup.valkey.restore_planning import RestoreState
from ..module_utils.backup.valkey.restore_run import RestoreRequest, RestoreSession
from ..module_utils.errors import OperationError
from ..module_utils.host.progress import unfinished_restore
from ..module_utils.valkey import connection
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import parse_endpoints

# Time to wait for another Valkey backup or restore on this host to finish.
LOCK_SECONDS = 10.0

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "str", "required": True},
    "backup_dir": {"type": "path", "required": True},
    "cluster": {"type": "str", "required": True},
    "label": {"type": "str", "default": ""},
    "action": {"type": "str", "choices": ["restore", "rollback"], "default": "restore"},
    "existing": {"type": "str", "choices": list(restore_planning.EXISTING), "default": restore_planning.REFUSE},
    "unfinished": {"type": "str", "choices": list(unfinished_restore.CHOICES), "default": unfinished_restore.AUTO},
    "compare": {"type": "int", "default": 1000},
    "parallel": {"type": "int", "default": 2},
    "time_budget": {"type": "float"},
    "server_program": {"type": "str", "default": temporary_server.SERVER},
    **connection.build_argument_spec(),
    **connection.SENTINEL_ARGUMENTS,
}


def parse_restore_request(params: dict[str, Any]) -> RestoreRequest:
    """Build the desired state from the module parameters. Raises OperationError if an address or limit is invalid."""
    if params["compare"] < 0 or params["parallel"] < 1:
        raise OperationError(
            f"An option is out of range: compare={params['compare']}, parallel={params['parallel']}",
            "compare must not be negative, and parallel must be at least 1.",
        )
    return RestoreRequest(
        nodes=parse_endpoints(params["nodes"]),
        cluster=params["cluster"],
        backup_dir=params["backup_dir"],
        label=params["label"],
        existing=params["existing"],
        compare=params["compare"],
        parallel=params["parallel"],
        budget=params["time_budget"],
        program=params["server_program"],
        choice=params["unfinished"],
    )


def build_result(state: RestoreState, total: int) -> dict[str, Any]:
    """Build the module result from the restore state."""
    done = state.reached == restore_planning.DONE
    expired = sum(part.expired for part in state.parts.values())
    return {
        "changed": True,
        "label": state.label,
        "key_count": state.keys,
        "keys_total": total,
        "remaining": 0 if done else max(1, total - expired - state.keys),
        "compared": sum(part.compared for part in state.parts.values()),
        "before": state.before,
        "emptied": not state.label and state.existing == restore_planning.FLUSH,
        "seconds": round(state.seconds, 3),
        "keys_per_second": round(state.keys / state.seconds, 1) if state.seconds else 0.0,
    }


def run(module: AnsibleModule) -> dict[str, Any]:
    """Restore or roll back, and return the module result."""
    options, is_rollback = connection.parse_connection_options(module.params), module.params["action"] == "rollback"
    with contextlib.closing(RestoreSession(parse_restore_request(module.params), options)) as restore:
        if module.check_mode and is_rollback:
            return build_result(restore_planning.plan_rollback(restore.require_saved_state()), 0)
        if module.check_mode:
            state, manifest, _view = restore.plan_restore()
            return build_result(state, sum(shard.keys for shard in restore_planning.parse_shards(manifest)))
        with (
            contexts.hold_host_lock(backup_planning.ENGINE, LOCK_SECONDS, "valkey_restore"),
            contexts.hold_host_lock(STORE_LOCK, LOCK_SECONDS, "valkey_restore", shared=True),
        ):
            if is_rollback and (state := restore.start_rollback()).reached == restore_planning.DONE:
                return build_result(state, 0)
            return build_result(*restore.run_restore())


def run_as_backup_user(module: AnsibleModule) -> dict[str, Any]:
    """Call run with the privileges of the backup user. Raises OperationError, ValkeyError."""
    try:
        with service_user.run_as_backup_user(module.params["backup_dir"], module.check_mode):
            return run(module)
    except OSError as error:
        raise OperationError(f"{error}. Rerun the playbook to resume the restore.") from error


def main() -> None:
    """Run the module."""
    run_valkey_module(run_as_backup_user, ARGUMENTS)


if __name__ == "__main__":
    main()
