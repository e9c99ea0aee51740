# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Filter that makes Prometheus' alerts out of a timing profile."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _alert_rules
short_description: Alerts for Prometheus, sized to a timing profile
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This filter is private to the collection. It can change or be removed in any release.
  - How long a state has to last before an alert fires follows from Patroni's and etcd's timings, so that planned work raises nothing.
positional: interval, runbooks
options:
  _input:
    description: Timings as V(cluster_timings) has them, with the keys C(patroni) and C(etcd).
    type: dict
    required: true
  interval:
    description: Seconds between two scrapes.
    type: int
    default: 15
  runbooks:
    description: Base URL of the runbooks. The default is their path in the collection.
    type: str
    default: docs/runbooks
"""

EXAMPLES = r"""
- name: Write the alerts for a Prometheus elsewhere
  ansible.builtin.copy:
    content: "{{ cluster_timings['fast'] | holdfast.persistence._alert_rules | to_nice_yaml }}"
    dest: /etc/prometheus/holdfast.yml
    mode: "0644"

- name: Show the alerts' names
  ansible.builtin.debug:
    msg: "{{ (cluster_timings['fast'] | holdfast.persistence._alert_rules(30)).groups[0].rules | map(attribute='alert') }}"
"""

RETURN = r"""
_value:
  description: Content of a file of rules.
  type: dict
  sample: {"groups": [{"name": "holdfast", "rules": []}]}
"""

from collections.abc import Callable, Mapping
from typing import Any

from ..plugin_utils.monitoring.alerts import rule_file, timing_of

RUNBOOKS = "docs/runbooks"


def alert_rules(timings: Mapping[str, Any], interval: int = 15, runbooks: str = RUNBOOKS) -> dict[str, Any]:
    """Return the content of a file of rules."""
    return rule_file(timing_of(timings, int(interval)), runbooks)


class FilterModule:
    """The filters of this file, by name."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return them."""
        return {"_alert_rules": alert_rules}
