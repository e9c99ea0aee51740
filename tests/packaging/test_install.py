# SPDX-License-Identifier: Apache-2.0
"""Run the installation commands of the documentation as a new user would, with the newest `ansible` package.

The commands run in an empty home directory. Installing `ansible` takes most of the time, so the tests share the virtual
environment that the first one creates. Everything else is removed between tests.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from support.checkout import ROOT, copy_checkout
from support.interpreters import find_python

# The Python version of Debian 13.
PYTHON = "3.13"


def documented(page: str, heading: str) -> str:
    """Return the first block of commands in a section of a page."""
    text = (ROOT / page).read_text(encoding="utf-8")
    found = re.search(rf"^#+ {re.escape(heading)}\n(?:[^#\n].*\n|\n)*?```console\n((?:.*\n)*?)```", text, re.MULTILINE)
    assert found, f"{page} has no commands under the heading {heading!r}"
    return found[1]


README = documented("README.md", "Installation")
INSTALL_ANSIBLE = documented("docs/install.md", "Install Ansible")
BUILD = documented("docs/install.md", "Build the tarball")
INSTALL_COLLECTION = documented("docs/install.md", "Install the collection")
VERIFY = documented("docs/install.md", "Verify the installation")
UPGRADE = documented("docs/upgrade_collection.md", "Steps")
ACTIVATE = ". ~/holdfast/venv/bin/activate\n"


@dataclass(frozen=True)
class User:
    """A user account that has Python and a clone of the repository."""

    home: Path
    clone: Path
    environment: dict[str, str]

    @property
    def collection(self) -> Path:
        """The directory of the installed collection."""
        return self.home / ".ansible/collections/ansible_collections/holdfast/persistence"

    def run(self, commands: str, cwd: Path, status: int = 0) -> str:
        """Run commands in a new shell and return their output. The first command that fails determines the exit status."""
        result = subprocess.run(
            ["bash", "-e", "-c", commands],
            cwd=cwd,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=1200,
            check=False,
        )
        assert result.returncode == status, f"{commands}\n{result.stdout}"
        return result.stdout


def python3() -> Path:
    """Return Python 3.13 if it is available, and otherwise the machine's own Python."""
    python = find_python(PYTHON)
    if python is None:
        python = Path(sys.base_prefix, "bin/python3")
        warnings.warn(
            f"Python {PYTHON} not found. Testing the installation with {python}, which may get an older `ansible`.",
            stacklevel=1,
        )
    return python


@pytest.fixture(scope="module")
def account(tmp_path_factory: pytest.TempPathFactory) -> Iterator[User]:
    """A user who has installed Ansible as documented, and nothing else."""
    home, clone, programs = (tmp_path_factory.mktemp(name) for name in ("home", "clone", "bin"))
    copy_checkout(clone)
    (programs / "python3").write_text(f'#!/bin/sh\nexec {shlex.quote(str(python3()))} "$@"\n')
    (programs / "python3").chmod(0o755)
    # Keep the index, certificates and download cache that pip uses on this machine.
    for name in (".pip", ".config/pip", ".cache/pip", ".netrc"):
        if (Path.home() / name).exists():
            (home / name).parent.mkdir(exist_ok=True)
            (home / name).symlink_to(Path.home() / name)
    inherited = {
        name: value for name, value in os.environ.items() if not name.startswith(("ANSIBLE_", "PYTHON", "VIRTUAL_ENV"))
    }
    # pip reads PIP_NO_COMPILE as the value of `compile`, so 0 is what turns byte-compilation off.
    own = {"HOME": str(home), "PATH": f"{programs}:{os.defpath}", "PIP_NO_COMPILE": "0"}
    user = User(home, clone, inherited | own)
    user.run(INSTALL_ANSIBLE, cwd=home)
    yield user
    # pytest keeps the temporary directories of recent runs, and this one is 300 MB.
    shutil.rmtree(home)


@pytest.fixture
def user(account: User) -> User:
    """That user, without anything that an earlier test created."""
    for path in (*account.home.glob(".ansible"), *account.home.glob("holdfast/inventories")):
        shutil.rmtree(path)
    for path in account.home.glob("holdfast/*.tar.gz"):
        path.unlink()
    return account


def test_readme_installs_a_collection_whose_playbooks_run_by_name(user: User, tmp_path: Path) -> None:
    # The fixture has installed Ansible with pip, which the README offers instead of its first command.
    user.run(ACTIVATE + README.removeprefix("sudo apt install ansible-core\n"), cwd=user.clone)

    variables = {
        "ansible_become": False,
        "ansible_python_interpreter": "{{ ansible_playbook_python }}",
        "ansible_remote_tmp": str(user.home / ".ansible/tmp"),
    }
    playbook = f"{ACTIVATE}ansible-playbook --extra-vars {shlex.quote(json.dumps(variables))} holdfast.persistence"
    user.run(f"{playbook}.init -e init_hosts=localhost", cwd=tmp_path)

    # Preflight finds the inventory through ansible.cfg, inspects this machine, and sees that it lacks the address.
    wrong = {"cluster_address": "203.0.113.9", "preflight_skip_rules": ["package_unavailable"]}
    output = user.run(f"{playbook}.preflight -e {shlex.quote(json.dumps(wrong))}", cwd=tmp_path, status=2)
    assert "[address_not_on_host]" in output
    assert "[host_unreachable]" not in output


def test_installation_guide_installs_and_upgrades_from_a_tarball(user: User) -> None:
    user.run(ACTIVATE + BUILD, cwd=user.clone)
    output = user.run(ACTIVATE + INSTALL_COLLECTION + VERIFY, cwd=user.home)
    assert f"playbook: {user.collection}/playbooks/site.yml" in output

    obsolete = user.collection / "playbooks/obsolete.yml"
    obsolete.touch()
    user.run(ACTIVATE + UPGRADE, cwd=user.home)
    assert (user.collection / "playbooks/site.yml").exists()
    assert not obsolete.exists()
