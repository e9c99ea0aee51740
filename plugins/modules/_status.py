#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run all status queries for a host in one module execution."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _status
short_description: Gather host and cluster status in one task
author: The holdfast.persistence authors (@holdfast)
description:
  - Gathers local status from every host and cluster-wide status from the first host of each group. A failed query does not affect the
    others.
  - The action plugin derives the queries from C(cluster_plan), which is set by the P(holdfast.persistence.cluster#role) role.
    An unreachable host does not fail the task.
  - M(holdfast.persistence._report) displays and evaluates the results.
options:
  include:
    description: Whether to add the queries for V(details), V(checks), V(queries), V(tuning) and V(trends).
    type: dict
    default: {}
  retry:
    description: Whether to retry the cluster-wide queries after a failed first attempt. The result of that attempt must be registered as
      C(__status).
    type: bool
    default: false
  query:
    description: Run only this query, such as V(host). The task then returns the query result directly and fails if the result is empty.
    type: str
  before:
    description: Run only the queries that the preconditions of this action need, such as V(restart).
    type: str
  enforce:
    description: Whether to evaluate the preconditions of O(before) instead of running queries, and fail if one is not met. The results must
      be registered as C(__status) and C(__status_again).
    type: bool
    default: false
  exempt:
    description: Members whose installation O(enforce) does not check.
    type: list
    elements: str
    default: []
  destinations:
    description: Run only these checks of the backup repositories and off-site targets, and fail on any finding.
    type: list
    elements: str
  questions:
    description: JSON containing the C(options) and C(candidates) (servers to try) for each query. Set by the action plugin.
    type: json
"""

EXAMPLES = r"""
# Private module.
"""

import json

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.monitoring.status.queries import run_queries


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "include": {"type": "dict", "default": {}},
            "retry": {"type": "bool", "default": False},
            "query": {"type": "str"},
            "before": {"type": "str"},
            "enforce": {"type": "bool", "default": False},
            "exempt": {"type": "list", "elements": "str", "default": []},
            "destinations": {"type": "list", "elements": "str"},
            # Ansible would mask each value of a mapping, and also a default, wherever it appears in the output.
            "questions": {"type": "json", "no_log": True},
        },
        supports_check_mode=True,
    )
    try:
        module.exit_json(changed=False, answers=run_queries(json.loads(module.params["questions"] or "{}")), errors=[])
    except ValueError as error:
        module.fail_json(msg=f"Invalid value for the 'questions' option: {error}")


if __name__ == "__main__":
    main()
