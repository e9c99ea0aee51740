#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Copy backup destinations as they were at an earlier time."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _backup_versions
short_description: Copy backup destinations as they were at an earlier time
author: The holdfast.persistence authors (@holdfast)
description:
  - Copies old object versions, or a snapshot, to the locations in O(destinations). A clone's O(source) is copied to O(directory).
  - A rerun resumes the copy. The result C(copied) describes each copy that was made.
options:
  time: {description: The time in ISO 8601 format. It is optional for a clone., type: str, default: ""}
  destinations: {description: JSON with the host's backup destinations., type: json}
  previous: {description: The earlier path or prefix of each destination by name., type: dict, default: {}}
  source: {description: JSON with the repository of a clone's source., type: json}
  directory: {description: Directory for the copy of O(source)., type: path}
  timeout: {description: Number of seconds without progress after which the copy fails., type: int, default: 3600}
"""

EXAMPLES = r"""
# Private module.
"""

import json
import math

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.physical import earlier_state
from ..module_utils.backup.scheduling.context import hold_host_lock
from ..module_utils.backup.storage import secret_copies
from ..module_utils.errors import OperationError
from ..module_utils.host.progress.stall import fail_if_stalled


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "time": {"type": "str", "default": ""},
            # Ansible would mask each value of a mapping wherever it appears in the output.
            "destinations": {"type": "json", "no_log": True},
            "previous": {"type": "dict", "default": {}},
            "source": {"type": "json", "no_log": True},
            "directory": {"type": "path"},
            "timeout": {"type": "int", "default": 3600},
        },
        required_one_of=[("destinations", "source")],
        supports_check_mode=True,
    )
    params, check_mode = module.params, module.check_mode
    remedy = "Check the object store, or increase restore_timeout. Then rerun the playbook"
    try:
        with (
            # A copy that an earlier run has started has its own timeout.
            hold_host_lock("versions", math.inf, "copy of the backups"),
            secret_copies.provide_rclone(),
            fail_if_stalled(params["timeout"], "The copy of the backups", remedy),
        ):
            if params["source"]:
                source = json.loads(params["source"])
                copied = earlier_state.stage_repository(
                    source, params["time"], params["directory"], check_mode=check_mode
                )
            else:
                options = json.loads(params["destinations"])
                copied = earlier_state.copy_destinations(
                    options, params["time"], params["previous"], check_mode=check_mode
                )
    except (OperationError, OSError) as error:
        module.fail_json(msg=f"{str(error).rstrip('.')}.")
    module.exit_json(changed=bool(copied), copied=copied)


if __name__ == "__main__":
    main()
