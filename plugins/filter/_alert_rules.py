# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Filter that generates Prometheus alerting rules from a timing profile."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _alert_rules
short_description: Generate Prometheus alerting rules for a timing profile
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This filter is private to the collection. It can change or be removed in any release.
  - Alert durations are derived from the Patroni and etcd timings so that planned maintenance does not trigger alerts.
positional: interval, runbooks
options:
  _input:
    description: A timing profile from V(cluster_timings), with the keys C(patroni) and C(etcd).
    type: dict
    required: true
  interval:
    description: Scrape interval in seconds.
    type: int
    required: true
  runbooks:
    description: Base URL of the runbooks.
    type: str
    required: true
"""

from collections.abc import Callable, Mapping
from typing import Any

from ..plugin_utils.monitoring.alerts import build_rule_file, derive_alert_timing


def build_alert_rules(timings: Mapping[str, Any], interval: int, runbooks: str) -> dict[str, Any]:
    """Return the contents of a Prometheus rule file."""
    return build_rule_file(derive_alert_timing(timings, int(interval)), runbooks)


class FilterModule:
    """Ansible filter plugin."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filters by name."""
        return {"_alert_rules": build_alert_rules}
