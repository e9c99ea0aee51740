# SPDX-License-Identifier: Apache-2.0
"""Every fault raises the alert that names it, in time. The test updates docs/benchmarks/alerts.md."""

from __future__ import annotations

import pytest
from faults import alerts
from faults.catalogue import FAULTS
from harness.lab import Lab
from harness.snapshots import MONITORED

# Configuring the webhook suppresses many alerts for six minutes. A batch uses that time for the faults whose alerts still fire.
BATCHES = 6


@pytest.mark.snapshot(MONITORED)
@pytest.mark.parametrize("batch", range(BATCHES), ids=lambda batch: f"batch {batch + 1}")
def test_fault_raises_its_alert(lab: Lab, batch: int) -> None:
    assert alerts.run(lab.fault_targets(), FAULTS[batch::BATCHES]) == 0
