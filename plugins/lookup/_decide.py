# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Lookup that returns the next steps of an operation."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _decide
short_description: Return the next steps of an operation
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This lookup is private to the collection. It can change or be removed in any release.
  - Determines the next steps for the current host from the results registered on all hosts.
  - A play variable that uses this lookup is evaluated for each task, so its value always reflects the latest results.
options:
  _terms:
    description: Name of the operation.
    choices: [postgresql_upgrade]
    required: true
"""

from ansible.plugins.lookup import LookupBase

from ..plugin_utils.ansible_adapter.variables import get_untemplated_vars
from ..plugin_utils.operations import postgresql_upgrade
from ..plugin_utils.operations.run import PlaybookRun

OPERATIONS = {"postgresql_upgrade": postgresql_upgrade}
# Variables passed to every operation, in addition to those with its own prefix.
SHARED = ("cluster_plan", "cluster_probe", "__asked_patroni")


class LookupModule(LookupBase):
    """The lookup plugin."""

    def run(self, terms, variables=None, **kwargs):
        operation, hostvars, groups = OPERATIONS[terms[0]], variables["hostvars"], variables["groups"]
        results = {
            name: {
                key.removeprefix(operation.PREFIX): value
                for key, value in get_untemplated_vars(hostvars, name).items()
                if key.startswith(operation.PREFIX) or key in SHARED
            }
            for name in groups["all"]
        }
        run = PlaybookRun(variables["__options"], groups, results, variables["ansible_check_mode"])
        return [operation.plan_next_steps(run, variables["inventory_hostname"])]
