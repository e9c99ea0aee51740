# SPDX-License-Identifier: Apache-2.0
"""The collection passes ansible-test sanity."""

from __future__ import annotations

import os
import subprocess

import pytest
from support import BIN, ROOT


@pytest.mark.e2e
def test_ansible_test_sanity() -> None:
    environment = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}"}
    assert subprocess.run([ROOT / "tools/sanity"], env=environment, check=False).returncode == 0
