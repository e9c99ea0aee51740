# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Problems detected by health checks, and their remedies. No I/O."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, dataclass

SEVERITIES = ("info", "warning", "critical")
FAIL_ON = ("none", "warning", "critical")
# An election needs a majority, and this is the fewest hosts that keep one after the loss of any of them.
FAILOVER_HOSTS = 3


@dataclass(frozen=True)
class Finding:
    """A rule violation.

    rule: the rule ID, in snake_case and stable across releases.
    severity: one of SEVERITIES.
    where: the affected host, node, slot range or database.
    found: the observed value, with its unit.
    allowed: the expected value, with its unit.
    remedy: instructions for the operator.
    """

    rule: str
    severity: str
    where: str
    found: str
    allowed: str
    remedy: str

    def __post_init__(self) -> None:
        if self.severity not in SEVERITIES:
            raise ValueError(f"Unknown severity {self.severity!r}. Choose from {', '.join(SEVERITIES)}.")

    def __str__(self) -> str:
        return f"{self.severity}: {self.rule}: {self.where}: {self.found} (expected: {self.allowed}). {self.remedy}"


def find_highest_severity(findings: Iterable[Finding]) -> str | None:
    """Return the highest severity, or None if there are no findings."""
    ranks = [SEVERITIES.index(finding.severity) for finding in findings]
    return SEVERITIES[max(ranks)] if ranks else None


def filter_by_severity(findings: Iterable[Finding], severity: str) -> list[Finding]:
    """Return the findings at or above a severity, preserving their order.

    severity is one of SEVERITIES, or `none` to match nothing, as in the check modules' `fail_on` option.
    """
    if severity == "none":
        return []
    floor = SEVERITIES.index(severity)
    return [finding for finding in findings if SEVERITIES.index(finding.severity) >= floor]


def sort_by_severity(findings: Iterable[Finding]) -> list[Finding]:
    """Sort findings by descending severity. The sort is stable."""
    return sorted(findings, key=lambda finding: -SEVERITIES.index(finding.severity))


def finding_to_dict(finding: Finding) -> dict[str, str]:
    """Return the finding as a dict with the keys rule, severity, where, found, allowed and remedy."""
    return asdict(finding)
