# SPDX-License-Identifier: Apache-2.0
"""The output of playbooks with the recommended ansible.cfg."""

from __future__ import annotations

import os
import re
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
- name: Changing play
  hosts: one:two
  gather_facts: false
  connection: local
  tasks:
    - {name: Do nothing, ping: }
    - {name: file | Create the database, create: }
    - {name: Show a report, debug: {msg: {rows: 7}}, run_once: true}
- name: Summarizing play
  hosts: one
  gather_facts: false
  tasks:
    - {name: Show a replaced report, debug: {msg: {replaced: true}}}
    - {name: Summarize the run, debug: {msg: All is well.}}
    - {name: Show a message, debug: {msg: Still working.}}
- name: Failing play
  tags: [failing]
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


MODULE = """#!/bin/sh
echo '{"changed": true, "changes": ["create database shop"], "warnings": ["The disk is slow."]}'
"""


def run(directory: Path, *options: str, status: int = 2) -> str:
    (directory / "play.yml").write_text(PLAY)
    (directory / "library").mkdir()
    (directory / "library/create").write_text(MODULE)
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
    assert done.returncode == status, done.stderr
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


def test_only_failed_tasks_have_a_heading(output: str) -> None:
    headings = [line.rstrip("* ") for line in output.splitlines() if line.startswith(("PLAY ", "TASK ["))]
    assert headings[:2] == ["TASK [fail]", "TASK [assert]"]
    assert re.search(r"^Failed on command, loop, one, secret, two after .* failed=5 ", output, re.MULTILINE)


def test_successful_run_shows_stages_changes_and_the_summary(tmp_path: Path) -> None:
    text = re.sub(r" +[\d.]+ s\b", " TIME", run(tmp_path, "--skip-tags=failing", status=0))
    # On a busy machine, a slow stage is announced first.
    lines = [line for line in text.splitlines() if line.strip() and not line.endswith(" ...")]
    assert {"Changing play TIME", "  changed one, two: Create the database", "    create database shop"} <= {*lines}
    assert lines[-6:] == [
        "        rows: 7",
        "  one: Still working.",
        "Summarizing play TIME",
        "All is well.",
        "Finished in TIME (changed=2 failed=0 unreachable=0).",
        "[WARNING]: The disk is slow.",
    ]
    assert "replaced" not in text and "Do nothing" not in text


def test_no_log_hides_the_command_output(output: str) -> None:
    assert "hunter2" not in output


def test_verbose_output_has_the_full_result(tmp_path: Path) -> None:
    assert "rc: 1" in run(tmp_path, "-v", "--limit=command")
