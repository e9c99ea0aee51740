# SPDX-License-Identifier: Apache-2.0
"""The output of failed tasks and skipped plays with the recommended ansible.cfg."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from support import BIN, ROOT, playbook

PLAY = r"""
- name: Skipped play
  hosts: all
  gather_facts: false
  tasks:
    - fail:
      when: false
- name: Play without hosts
  hosts: all:!all
- name: Failing play
  hosts: all
  gather_facts: false
  connection: local
  tasks:
    - fail: {msg: "The disk is full.\nFree some space."}
      when: inventory_hostname in ['one', 'two']
    - assert: {that: item != 'bad', fail_msg: Invalid item.}
      loop: [good, bad]
      when: inventory_hostname == 'loop'
    - shell: echo hunter$((1 + 1)); exit 1
      no_log: true
      when: inventory_hostname == 'secret'
    - shell: echo Permission denied >&2; exit 1
"""


def run(directory: Path, *options: str) -> str:
    (directory / "play.yml").write_text(PLAY)
    environment = {
        **os.environ,
        **playbook.SETTINGS,
        "ANSIBLE_CONFIG": str(ROOT / "examples/ansible.cfg"),
        "ANSIBLE_PYTHON_INTERPRETER": sys.executable,
    }
    command = [BIN / "ansible-playbook", "--inventory=one,two,loop,secret,command", "play.yml", *options]
    done = subprocess.run(
        command, cwd=directory, env=environment, input="", capture_output=True, text=True, check=False
    )
    assert done.returncode == 2, done.stderr
    return done.stdout + done.stderr


@pytest.fixture(scope="module")
def output(tmp_path_factory: pytest.TempPathFactory) -> str:
    return run(tmp_path_factory.mktemp("readable"))


@pytest.mark.parametrize("line", ["The disk is full.", "Free some space.", "Invalid item.", "Permission denied"])
def test_error_is_printed_once_as_plain_text(output: str, line: str) -> None:
    assert [found for found in output.splitlines() if line in found] == [f"  {line}"]


def test_every_failed_host_is_named(output: str) -> None:
    assert all(f"fatal: [{host}]" in output for host in ("one", "two", "secret", "command"))
    assert "failed: [loop] (item=bad)" in output


def test_play_heading_is_omitted_if_all_tasks_are_skipped(output: str) -> None:
    headings = [line.rstrip("* ") for line in output.splitlines() if line.startswith(("PLAY [", "TASK ["))]
    assert headings[:4] == ["PLAY [Play without hosts]", "PLAY [Failing play]", "TASK [fail]", "TASK [assert]"]


def test_no_log_hides_the_command_output(output: str) -> None:
    assert "hunter2" not in output


def test_verbose_output_has_the_full_result(tmp_path: Path) -> None:
    assert "rc: 1" in run(tmp_path, "-v", "--limit=command")
