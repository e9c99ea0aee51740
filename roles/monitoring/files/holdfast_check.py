# SPDX-License-Identifier: Apache-2.0
"""Print this host's check.yml findings as one status line for Nagios, Icinga, Zabbix and similar systems.

Exit status: 0 for OK, 1 for warning, 2 for critical, 3 if no recent results are available.
The command reads the latest holdfast-metrics results, so it is fast and needs no network access or privileges.
"""

from __future__ import annotations

import os
import time

from ansible_collections.holdfast.persistence.plugins.module_utils.health import Finding
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.metrics.nagios import format_status_line

FINDINGS = "/run/holdfast-metrics/findings.json"
# Allows for three normal collection cycles and one slow one.
MAX_AGE_SECONDS = 60


def main() -> int:
    """Print the status line and return the exit status."""
    try:
        age = time.time() - os.stat(FINDINGS).st_mtime
        results = read_json(FINDINGS)
    except (OSError, ValueError) as error:
        print(f"HOLDFAST UNKNOWN - {error}. Run systemctl status holdfast-metrics.")
        return 3
    if age > MAX_AGE_SECONDS:
        print(f"HOLDFAST UNKNOWN - the last update was {age:.0f} s ago. Run systemctl status holdfast-metrics.")
        return 3
    status, line = format_status_line([Finding(**finding) for finding in results["findings"]], results["errors"])
    print(line)
    return status
