#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_report` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _report
short_description: Display cluster status or health check findings
author: The holdfast.persistence authors (@holdfast)
description:
  - Combines the results from all hosts and prints them as text or JSON.
  - Runs on the controller. Reads C(cluster_plan) and each host's registered variables C(__status) and C(__status_again).
options:
  view:
    description: Type of output. V(status) shows the cluster status, V(check) shows health check findings, and V(report) writes both to an
      HTML file.
    type: str
    choices: [status, check, report]
    default: status
  format:
    description: Output format.
    type: str
    choices: [text, json]
    default: text
  file:
    description: Path of the HTML file on the controller. Used with O(view=report).
    type: path
    default: report.html
  certificate_days_warning:
    description: Report a warning if a certificate expires within this many days.
    type: int
    default: 30
  certificate_days_critical:
    description: Report a critical finding if a certificate expires within this many days.
    type: int
    default: 7
  fail_on:
    description: Minimum severity that fails the task. Used with O(view=check).
    type: str
    choices: [none, warning, critical]
    default: critical
"""

EXAMPLES = r"""
# Private module.
"""
