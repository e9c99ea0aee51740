# SPDX-License-Identifier: Apache-2.0
"""The fault campaign: inject faults while clients write, then verify every acknowledged write (docs/faults.md)."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from support import artifacts
from support.faults import campaign
from support.faults.catalog import FAULTS, TESTED
from support.faults.trials import BY_NAME, FAST_FAILOVER_LIMIT
from support.lab import Lab

# At least one fault for every component. test_power_cuts.py has the power loss.
CI_FAULTS = (
    *("postmaster killed", "primary partitioned from peers"),
    *("etcd leader killed", "etcd quorum lost"),
    *("PgBouncer killed", "HAProxy killed"),
    "Valkey primary down",
)
SCHEDULES = 8
# After a host was down, a new lab is ready sooner than Valkey's primaries are rebalanced. A stepped clock leaves libfaketime loaded.
TRANSIENT = {fault.name for fault in FAULTS if not fault.crowding and "clock" not in fault.name}


@pytest.fixture
def output(request: pytest.FixtureRequest) -> Path:
    """The directory for the campaign's report, and after a failure for its history."""
    return artifacts.empty_directory(f"{request.node.nodeid} report")


@pytest.mark.e2e(seconds=65, always=True)
def test_failover_loses_no_write(lab: Lab, output: Path) -> None:
    assert campaign.run_fixed_campaign(lab.fault_targets(), [BY_NAME["primary's host killed"]], output) == 0
    [trial] = json.loads((output / "report.json").read_text(encoding="utf-8"))["trials"]
    assert trial["gaps"]["pool"] < FAST_FAILOVER_LIMIT


@pytest.mark.e2e(seconds=165)
def test_one_fault_of_each_kind(lab: Lab, output: Path) -> None:
    assert campaign.run_fixed_campaign(lab.fault_targets(), [BY_NAME[name] for name in CI_FAULTS], output) == 0


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.shared] if name in TRANSIENT else []) for name in TESTED]
)
def test_fault(lab: Lab, name: str, output: Path) -> None:
    assert campaign.run_fixed_campaign(lab.fault_targets(), [BY_NAME[name]], output) == 0


def test_overlapping_faults(lab: Lab, output: Path) -> None:
    assert campaign.run_seeded_campaign(lab.fault_targets(), campaign.choose_seeds(SCHEDULES), FAULTS, output) == 0
