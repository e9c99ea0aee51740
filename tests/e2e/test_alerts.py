# SPDX-License-Identifier: Apache-2.0
"""Every fault raises the alert that names it, in time. The test updates docs/benchmarks/alerts.md."""

from __future__ import annotations

import pytest
from faults import alerts
from faults.catalogue import FAULTS, Fault
from harness.lab import Lab
from harness.snapshots import MONITORED


@pytest.mark.snapshot(MONITORED)
@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_fault_raises_its_alert(lab: Lab, fault: Fault) -> None:
    assert alerts.run(lab.fault_targets(), [fault]) == 0
