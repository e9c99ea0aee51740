# SPDX-License-Identifier: Apache-2.0
"""The sandboxes of the tier's units are as tight as docs/security.md says."""

from __future__ import annotations

import re

import pytest
from support import ROOT
from support.lab import Lab
from testinfra.host import Host

ROW = re.compile(r"^\| `(?P<unit>[^`]+\.service)` \|(?P<scores>( [\d.]+ \|){3})", re.MULTILINE)
SCORE = re.compile(r"exposure level for \S+: ([\d.]+)")
SUITES = ("bookworm", "trixie", "forky")
TABLE = {
    match["unit"]: dict(zip(SUITES, map(float, re.findall(r"[\d.]+", match["scores"])), strict=True))
    for match in ROW.finditer((ROOT / "docs/security.md").read_text(encoding="utf-8"))
}


def has_unit(host: Host, unit: str) -> bool:
    """Return whether the host has the unit."""
    return str(host.check_output("systemctl show --property=LoadState --value %s", unit)) == "loaded"


def test_exposure_table_lists_units() -> None:
    assert {"etcd.service", "haproxy.service", "holdfast-backup-logical.service"} <= set(TABLE)


@pytest.mark.parametrize("unit", TABLE)
def test_unit_exposure_matches_the_documentation(lab: Lab, unit: str) -> None:
    hosts = [host for host in (*lab.hosts.values(), lab.backup) if has_unit(host, unit)]
    # The lab powers nobody off.
    assert hosts
    for host in hosts:
        reported = host.check_output("systemd-analyze security --no-pager %s", unit)
        assert float(SCORE.findall(reported)[0]) <= TABLE[unit].get(lab.suite, max(TABLE[unit].values())), reported
