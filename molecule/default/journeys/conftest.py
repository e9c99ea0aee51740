# SPDX-License-Identifier: Apache-2.0
"""Journeys use the lab as the tests of the finished lab do."""

from __future__ import annotations

import importlib.util
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from faults.lab import Lab as Victims
from faults.watch import Prometheus

TESTS = Path(__file__).resolve().parents[1] / "tests"

sys.path.insert(0, str(Path(__file__).parent))
_spec = importlib.util.spec_from_file_location("lab_access", TESTS / "conftest.py")
assert _spec is not None
assert _spec.loader is not None
_module = importlib.util.module_from_spec(_spec)
sys.modules["lab_access"] = _module
_spec.loader.exec_module(_module)

lab = _module.lab


@pytest.fixture
def unalarmed(lab: Any) -> Iterator[None]:
    """For planned work: if the lab is watched, no alert may begin during the test."""
    begun = time.monotonic()
    yield
    if lab.monitored:
        assert Prometheus(Victims()).begun(begun) == []
