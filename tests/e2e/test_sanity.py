# SPDX-License-Identifier: Apache-2.0
"""The collection passes ansible-test sanity."""

from __future__ import annotations

import os
import subprocess

import pytest
from support import BIN, ROOT, changes

# These check each Python file by itself, and take nine tenths of the time. pylint alone takes two thirds.
PER_FILE = ("compile", "import", "pep8", "pylint")


def run_sanity(*arguments: str) -> int:
    """Run tools/sanity and return its exit status."""
    environment = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}"}
    return subprocess.run([ROOT / "tools/sanity", *arguments], env=environment, check=False).returncode


@pytest.mark.e2e(always=True)
def test_changed_files_pass(pytestconfig: pytest.Config) -> None:
    assert run_sanity(*(f"--skip-test={name}" for name in PER_FILE)) == 0
    changed = changes.list_changes(pytestconfig.getoption("base"))
    # tools/sanity does not copy findings/.
    files = [name for name in changed if name.endswith(".py") and not name.startswith("findings/")]
    if files := sorted(name for name in files if (ROOT / name).exists()):
        assert run_sanity(*(f"--test={name}" for name in PER_FILE), *files) == 0


def test_all_files_pass() -> None:
    assert run_sanity() == 0
