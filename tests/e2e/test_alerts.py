# SPDX-License-Identifier: Apache-2.0
"""Real faults raise their alerts in time, and the alerts reach a webhook. The tests update docs/benchmarks/alerts.md."""

from __future__ import annotations

import os

import pytest
from support.faults import alerts, signs
from support.faults.trials import BY_NAME
from support.lab import Lab
from support.snapshots import MONITORED

NAMES = tuple(signs.SIGNS) if os.environ.get("HOLDFAST_ALL_ALERT_FAULTS") else signs.REPRESENTATIVE


# Configuring the webhook suppresses most alerts for five minutes, which is too long to repeat for each fault.
@pytest.mark.snapshot(MONITORED)
@pytest.mark.parametrize("maintenance", [False, True], ids=["normal operation", "maintenance"])
def test_fault_raises_its_alert(lab: Lab, maintenance: bool) -> None:
    faults = [BY_NAME[name] for name in NAMES if signs.SIGNS[name].played == maintenance]
    assert alerts.run(lab.fault_targets(), faults) == 0
