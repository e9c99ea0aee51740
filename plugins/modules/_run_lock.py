#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Acquire a lock on a host to prevent concurrent playbook runs."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _run_lock
short_description: Prevent concurrent playbook runs from changing the cluster
author: The holdfast.persistence authors (@holdfast)
description:
  - Creates a lock file on the host. While the lock is held, other runs fail with an error that identifies the holder.
  - The action plugin starts a background process on the controller that renews the lock and releases it when ansible-playbook exits for any
    reason. If the controller goes down, the lock expires after one minute.
  - If the lock is removed or taken over, the background process stops the run. While the lock is expired on every host, no task starts.
  - In check mode, the lock is neither acquired nor checked.
options:
  path:
    description: Path of the lock file. The default location is cleared on reboot.
    type: path
    default: /run/holdfast/run.lock
  id:
    description: Unique identifier of the run. Set by the action plugin.
    type: str
    required: true
  who:
    description: User, controller and playbook that started the run, as shown in error messages. Set by the action plugin.
    type: str
    required: true
  dead:
    description: The O(id) of a terminated run whose lock can be taken over. Set by the action plugin.
    type: str
    default: ""
  seconds:
    description: Number of seconds after which the lock expires unless it is renewed.
    type: int
    default: 60
  secret_store:
    description: The run's revision of the secret store, which replaces an earlier one on the host. Any other copy fails the task.
      Set by the action plugin.
    type: dict
    suboptions:
      cluster: {description: Name of the cluster., type: str, required: true}
      content: {description: The encrypted revision., type: str, default: ""}
      ancestors: {description: Digests of the earlier revisions., type: list, elements: str, default: []}
      abandoned: {description: Digests of revisions that are kept under another name., type: list, elements: str, default: []}
  is_held:
    description: Whether the run has acquired the lock already, and only stores O(secret_store).
    type: bool
    default: false
"""

EXAMPLES = r"""
# Private module.
"""

import json
import os
import time
from collections.abc import Callable

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.files import secret_store
from ..module_utils.host.files.content import create_directories, read_text, replace_file
from ..module_utils.host.files.lock import try_lock

# Options that a task can set. The action plugin adds the lock holder's identity.
ARGUMENTS = {
    "path": {"type": "path", "default": "/run/holdfast/run.lock"},
    "seconds": {"type": "int", "default": 60},
}
GUARD_SECONDS = 10


def read_lock_holder(path: str, seconds: int) -> dict[str, str]:
    """Return the current lock record, or an empty dict if it is missing, invalid or expired."""
    try:
        age = time.time() - os.stat(path).st_mtime
        record = json.loads(read_text(path) or "{}")
    except (FileNotFoundError, ValueError):
        return {}
    # Use the absolute age so that the lock still expires if the clock is set back.
    is_valid = isinstance(record, dict) and {"id", "who"} <= set(record)
    return record if is_valid and abs(age) < seconds else {}


def acquire_lock(
    path: str, record: dict[str, str], seconds: int, dead: str = "", prepare: Callable[[], None] = lambda: None
) -> tuple[bool, dict[str, str]]:
    """Acquire the lock unless another live run holds it. Return (newly acquired, conflicting lock record).

    prepare is called first, once no other run can interfere. Raises its errors and OSError.
    """
    create_directories(os.path.dirname(path))
    guard = os.open(path + ".guard", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        if not try_lock(guard, GUARD_SECONDS):
            return False, {"id": "", "who": "another run that is just starting"}
        found = read_lock_holder(path, seconds)
        if found and found["id"] not in (record["id"], dead):
            return False, found
        prepare()
        # The .begun file outlives the run, so that holdfast-metrics reports a run between two scrapes. The file named after the run
        # allows the action plugin to distinguish a lost lock from a reboot.
        for name in (path, f"{path}.begun", f"{path}.{record['id']}"):
            replace_file(name, json.dumps(record) + "\n", mode=0o600)
        return not found or found["id"] == dead, {}
    finally:
        os.close(guard)


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            **ARGUMENTS,
            "id": {"type": "str", "required": True},
            "who": {"type": "str", "required": True},
            "dead": {"type": "str", "default": ""},
            "secret_store": {"type": "dict", "options": secret_store.ARGUMENTS, "no_log": False},
            "is_held": {"type": "bool", "default": False},
        },
        supports_check_mode=True,
    )
    params = module.params
    if module.check_mode:
        module.exit_json(changed=False, taken=False)
    changes = []

    def update_secret_store() -> None:
        # A run that has lost the lock must not take it again.
        if params["is_held"] and read_lock_holder(params["path"], params["seconds"]).get("id") != params["id"]:
            raise OperationError("This run no longer holds the lock")
        if params["secret_store"] and secret_store.update_copy(params["secret_store"]):
            changes.append(f"update {secret_store.get_path(params['secret_store']['cluster'])}")

    try:
        record = {"id": params["id"], "who": params["who"]}
        taken, other = acquire_lock(params["path"], record, params["seconds"], params["dead"], update_secret_store)
    except (OperationError, OSError) as error:
        module.fail_json(msg=f"Cannot acquire the run lock: {error}.")
    if other:
        module.fail_json(
            holder=other["id"],
            msg=f"The cluster is locked by {other['who']}. Wait for that run to finish, then rerun the playbook. "
            f"A stale lock expires after {params['seconds']} s. Nothing was changed.",
        )
    module.exit_json(changed=bool(changes), changes=changes, taken=taken)


if __name__ == "__main__":
    main()
