# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Findings in one line, as plugins of Nagios and its like print them. No I/O.

Source: https://www.monitoring-plugins.org/doc/guidelines.html, "Plugin Output for Nagios" and "Plugin Return Codes".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..findings import Finding, by_severity

OK, WARNING, CRITICAL, UNKNOWN = range(4)
WORDS = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
# Longer lines are cut by some of those who read them.
MOST = 3


def line_of(findings: Sequence[Finding], errors: Mapping[str, str]) -> tuple[int, str]:
    """Return exit status and line.

    Parameters: errors, by name of what could not be read why: where nothing worse is known, the status is unknown.
    """
    counts = {
        severity: sum(finding.severity == severity for finding in findings) for severity in ("critical", "warning")
    }
    status = CRITICAL if counts["critical"] else UNKNOWN if errors else WARNING if counts["warning"] else OK
    reported = [
        f"{finding.rule}: {finding.where}: {finding.found}"
        for finding in by_severity(findings)
        if finding.severity != "info"
    ]
    reported += [f"{name} could not be read: {error}" for name, error in errors.items()]
    more = f"; {len(reported) - MOST} more" if len(reported) > MOST else ""
    text = " ".join("; ".join(reported[:MOST]).split()).replace("|", "/") or "every rule holds"
    return (
        status,
        f"HOLDFAST {WORDS[status]} - {text}{more} | critical={counts['critical']} warning={counts['warning']}",
    )
