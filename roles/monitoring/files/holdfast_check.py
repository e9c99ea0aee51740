# SPDX-License-Identifier: Apache-2.0
"""Tell Nagios, Icinga, Zabbix and their like in one line what is wrong on this host, from the rules of check.yml.

Exit status: 0 every rule holds, 1 warnings, 2 something critical, 3 nobody has looked lately.
It reads what holdfast-metrics found last, so it is quick, connects to nothing and needs no rights.
"""

from __future__ import annotations

import json
import os
import sys
import time

from ansible_collections.holdfast.persistence.plugins.module_utils.findings import Finding
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.plain import line_of

FOUND = "/run/holdfast-metrics/findings.json"
# Three turns of holdfast-metrics and a slow one.
OLDEST_SECONDS = 60


def main() -> int:
    """Print the line; return the exit status."""
    try:
        age = time.time() - os.stat(FOUND).st_mtime
        with open(FOUND, encoding="utf-8") as stream:
            reported = json.load(stream)
    except (OSError, ValueError) as error:
        print(f"HOLDFAST UNKNOWN - {error}; look at: systemctl status holdfast-metrics")
        return 3
    if age > OLDEST_SECONDS:
        print(f"HOLDFAST UNKNOWN - the last look was {age:.0f} s ago; look at: systemctl status holdfast-metrics")
        return 3
    status, line = line_of([Finding(**finding) for finding in reported["findings"]], reported["errors"])
    print(line)
    return status


if __name__ == "__main__":
    sys.exit(main())
