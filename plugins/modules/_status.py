#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that answers all questions of a status screen at once."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _status
short_description: Ask a host all that a status screen shows, at once
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Asks a host about itself, and the first host of each group about its engine as a whole. What does not answer hides nothing else.
  - Its action plugin takes the questions from C(cluster_plan), which the role P(holdfast.persistence.cluster#role) sets. A host that cannot
    be reached is no failure.
  - M(holdfast.persistence._report) shows and judges the answers.
options:
  rules:
    description: Whether all that the rules of C(check.yml) need is asked as well.
    type: bool
    default: false
  retry:
    description: Run only the engine queries of hosts whose first result, registered as C(__status), has errors.
    type: bool
    default: false
  query:
    description: Run only this query, such as V(host). The task then returns its result directly, and fails if there is none.
    type: str
  warn:
    description: With O(query), only print a warning for each finding of this rule.
    type: str
  questions:
    description: JSON with C(options) and C(candidates) of each question, the servers that may answer. The action plugin gives it.
    type: json
requirements:
  - What the engines of the host need, as M(holdfast.persistence.valkey_cluster_info) and the like say
attributes:
  check_mode:
    description: It only reads.
    support: full
  diff_mode:
    description: There is nothing to show.
    support: none
seealso:
  - module: holdfast.persistence._report
"""

EXAMPLES = r"""
- name: Ask hosts and engines
  holdfast.persistence._status:
  become: true
  register: __status

- name: Ask others about the engines of which a host that is away was to tell
  holdfast.persistence._status:
    retry: true
  become: true
  register: __status_again
"""

RETURN = r"""
answers:
  description:
    - By question its C(result), which is empty without one, and the C(errors) of those that did not answer.
    - C(answered_by) names the server where several were asked in turn.
  type: dict
  returned: success
  sample: {"haproxy": {"answered_by": "", "errors": ["[Errno 2] No such file or directory"], "result": {}}}
errors:
  description: Why the host could not be asked at all.
  type: list
  elements: str
  returned: success
  sample: []
"""

import json

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.running import run
from ..module_utils.status.queries import ask


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "rules": {"type": "bool", "default": False},
            "retry": {"type": "bool", "default": False},
            "query": {"type": "str"},
            "warn": {"type": "str"},
            # Ansible would mask each value of a mapping, and also a default, wherever it appears in the output.
            "questions": {"type": "json", "no_log": True},
        },
        supports_check_mode=True,
    )
    try:
        module.exit_json(changed=False, answers=ask(run, json.loads(module.params["questions"] or "{}")), errors=[])
    except ValueError as error:
        module.fail_json(msg=f"questions: {error}")


if __name__ == "__main__":
    main()
