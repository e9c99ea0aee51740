#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin `_report`."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _report
short_description: Show a cluster, or what is wrong with it, on one screen
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Makes one picture of the answers of all hosts and prints it, as text for a person or as JSON for a program.
    It prints by itself, so that the text looks the same with every callback.
  - With O(view=check) it judges the picture, prints every finding with its remedy, and fails from O(fail_on) on.
  - With O(view=report) it judges as well, and writes the picture and its findings as one HTML file.
  - Runs on the controller, with C(cluster_plan) and the results that each host has registered as C(__status) and C(__status_again).
options:
  view:
    description: Whether to show the cluster, the findings, or both on one page.
    type: str
    choices: [status, check, report]
    default: status
  format:
    description: What to print.
    type: str
    choices: [text, json]
    default: text
  file:
    description: With O(view=report), where to write the page on the controller.
    type: path
    default: report.html
  certificate_days_warning:
    description: A certificate that lasts this many days or fewer is a warning.
    type: int
    default: 30
  certificate_days_critical:
    description: A certificate that lasts this many days or fewer is critical.
    type: int
    default: 7
  fail_on:
    description: With O(view=check), the mildest severity at which the task fails.
    type: str
    choices: [none, warning, critical]
    default: critical
attributes:
  check_mode:
    description: It changes nothing but the file of O(view=report), which check mode does not write.
    support: full
  diff_mode:
    description: There is no difference to show.
    support: none
"""

EXAMPLES = r"""
- name: Show the cluster
  holdfast.persistence._report:
  run_once: true

- name: Fail for any warning, and print JSON
  holdfast.persistence._report:
    view: check
    format: json
    fail_on: warning
  run_once: true
"""

RETURN = r"""
msg:
  description: How many findings of each severity there are; with O(view=check) those that made the task fail.
  type: str
  returned: failure, or O(view=report)
  sample: "orders: 1 critical, 2 warning; each is listed above with its remedy"
path:
  description: Where the page is.
  type: str
  returned: O(view=report)
  sample: /home/operator/report.html
"""
