# SPDX-License-Identifier: Apache-2.0
"""The Molecule scenario on the supported Debian releases that `make test` does not use."""

from __future__ import annotations

import subprocess

import pytest
from support import ROOT
from support.snapshots import LabManager


@pytest.mark.parametrize("suite", ["bookworm", "forky"])
def test_molecule(lab_manager: LabManager, suite: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # Molecule uses the name of the test lab.
    lab_manager.remove()
    monkeypatch.setenv("HOLDFAST_SUITE", suite)
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    assert subprocess.run([ROOT / "tools/molecule"], check=False).returncode == 0
