# SPDX-License-Identifier: Apache-2.0
"""The collection passes ansible-test sanity, and the checks of Ansible Galaxy."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from support import BIN, ROOT, changes
from support.downloads import download

# These check each Python file by itself, and take nine tenths of the time. pylint alone takes two thirds.
PER_FILE = ("compile", "import", "pep8", "pylint")
# It limits the versions of attrs and ansible-lint, so it gets a virtual environment of its own.
IMPORTER = "galaxy-importer==0.4.45"
# The importer stops ansible-lint after 180 s and has no option for that. On a slow machine, the lint results would be lost.
IMPORT_WITHOUT_TIMEOUT = """
import subprocess, sys
from unittest import mock
from galaxy_importer.main import main

class Process(subprocess.Popen):
    def communicate(self, timeout=None):
        return super().communicate()

with mock.patch("galaxy_importer.loaders.collection.Popen", Process):
    sys.exit(main())
"""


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


def test_galaxy_imports_the_tarball_without_a_warning(tmp_path: Path) -> None:
    programs = tmp_path / "venv/bin"
    subprocess.run([sys.executable, "-m", "venv", programs.parent], check=True)
    download([str(programs / "pip"), "install", "--quiet", IMPORTER])
    subprocess.run([BIN / "ansible-galaxy", "collection", "build", f"--output-path={tmp_path}", ROOT], check=True)
    (tarball,) = tmp_path.glob("*.tar.gz")
    # Galaxy has no inventory and no configuration.
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_")}
    done = subprocess.run(
        [programs / "python", "-c", IMPORT_WITHOUT_TIMEOUT, tarball],
        cwd=tmp_path,
        env={**inherited, "PATH": f"{programs}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert (done.returncode, "completed successfully" in done.stdout) == (0, True), done.stdout
    assert "ansible-lint run complete" in done.stdout
    assert [line for line in done.stdout.splitlines() if line.startswith(("WARNING", "ERROR"))] == []
