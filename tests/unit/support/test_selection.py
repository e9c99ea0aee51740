# SPDX-License-Identifier: Apache-2.0
"""`make e2e MINUTES=N` runs the required tests, then those of changed files, then the rest in rotation, and reports the others."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from support import ROOT, changes
from support.selection import Candidate, estimate, prioritize

CANDIDATES = st.lists(
    st.builds(Candidate, st.uuids().map(str), st.booleans(), st.frozensets(st.sampled_from("abcd"), max_size=2)),
    max_size=12,
)
TURNS = st.integers(0, 100_000)
TESTS = """
import pytest
from support import playbook

@pytest.fixture
def lab(): pass

@pytest.mark.e2e("reboot", seconds=7200)
def test_long(lab): pass

@pytest.mark.e2e(seconds=1)
def test_short(lab): pass

@pytest.mark.e2e("status", seconds=1, always=True)
def test_required(lab): playbook.EXECUTED.add("status")

@pytest.mark.e2e("status", seconds=1)
def test_false_claim(lab): pass
"""


@given(CANDIDATES, TURNS)
def test_required_tests_precede_changed_ones_and_those_precede_the_rest(candidates: list[Candidate], turn: int) -> None:
    ordered = prioritize(candidates, turn)
    assert sorted(one.name for one in ordered) == sorted(one.name for one in candidates)
    classes = [0 if one.always else 1 if one.changes else 2 for one in ordered]
    assert classes == sorted(classes)


@given(st.integers(1, 60), st.sampled_from([frozenset(), frozenset("a")]), TURNS)
def test_rotation_puts_every_test_first(count: int, changed: frozenset[str], start: int) -> None:
    candidates = [Candidate(str(number), changes=changed) for number in range(count)]
    assert {prioritize(candidates, turn)[0] for turn in range(start, start + count)} == set(candidates)


@given(TURNS)
def test_specific_change_precedes_a_shared_one(turn: int) -> None:
    candidates = [Candidate(name, changes=frozenset({"model"})) for name in ("site", "backup", "status")]
    reboot = Candidate("reboot", changes=frozenset({"model", "reboot.yml"}))
    assert prioritize([*candidates, reboot], turn)[0] == reboot


def test_estimate_follows_the_observed_speed() -> None:
    assert estimate(100, []) == 100
    assert estimate(100, [(10, 30), (90, 120)]) == 150


@pytest.mark.parametrize(
    ("start", "used", "unused"),
    [
        ("playbooks/reboot.yml", "plugins/plugin_utils/operations/rolling_steps.py", "playbooks/_site/host.yml"),
        ("playbooks/destroy.yml", "playbooks/specs/destroy.yml", "playbooks/specs/site.yml"),
        ("playbooks/defragment_etcd.yml", "plugins/modules/etcd_defragment.py", "plugins/modules/valkey_restore.py"),
        ("playbooks/backup.yml", "plugins/module_utils/backup/runner.py", "playbooks/reboot.yml"),
        ("playbooks/report.yml", "plugins/plugin_utils/monitoring/report/page.css", "roles/valkey/tasks/main.yml"),
        ("tests/module/etcd/test_space.py", "plugins/modules/etcd_defragment.py", "plugins/modules/valkey_restore.py"),
    ],
)
def test_dependencies_are_followed(start: str, used: str, unused: str) -> None:
    assert {used, unused} & changes.list_dependencies(ROOT / start) == {used}


def test_changes_are_those_of_the_branch_or_else_of_the_last_hours(tmp_path: Path) -> None:
    def git(*arguments: str, hour: int = 0) -> None:
        environment = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": f"2026-01-01 {hour:02}:00:00 +0000"}
        identity = ["-c", "user.name=Test", "-c", "user.email=test@example.net"]
        subprocess.run(["git", *identity, *arguments], cwd=tmp_path, env=environment, check=True)

    def commit(name: str, hour: int) -> None:
        (tmp_path / name).touch()
        git("add", name)
        git("commit", "--message", name, hour=hour)

    git("init")
    commit("old", 0)
    assert changes.list_changes(root=tmp_path) == {"old"}
    commit("recent", 14)
    commit("newest", 15)
    git("update-ref", "refs/remotes/origin/main", "HEAD")
    assert changes.list_changes(root=tmp_path) == {"recent", "newest"}
    commit("branch", 16)
    (tmp_path / "untracked").touch()
    assert changes.list_changes(root=tmp_path) == {"branch", "untracked"}
    assert changes.list_changes("HEAD~2", tmp_path) == {"newest", "branch", "untracked"}


def run_pytest(directory: Path, seconds: int, *options: str) -> subprocess.CompletedProcess[str]:
    """Run TESTS with so many seconds left, as if reboot.yml had changed."""
    (directory / "test_example.py").write_text(TESTS)
    (directory / "conftest.py").write_text(
        "from support import changes\nchanges.list_changes = lambda base: frozenset({'playbooks/reboot.yml'})\n"
    )
    deadline = f"--deadline={int(time.time()) + seconds}"
    return subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "support.plugin", "--verbose", deadline, *options],
        cwd=directory,
        env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "tests"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )


def test_only_required_tests_run_after_the_deadline(tmp_path: Path) -> None:
    done = run_pytest(tmp_path, -1)
    assert done.returncode == 0, done.stdout
    assert "1 passed" in done.stdout and "3 left out" in done.stdout
    assert done.stdout.index("test_required PASSED") < done.stdout.index("test_long LEFT OUT")
    playbooks, command = done.stdout.partition("CHANGED PLAYBOOKS")[2].splitlines()[1:3]
    assert playbooks == "reboot.yml"
    assert command.endswith("pytest --tier=e2e test_example.py::test_long")


def test_short_tests_run_after_a_long_one_is_left_out_and_claims_are_verified(tmp_path: Path) -> None:
    done = run_pytest(tmp_path, 3600, "-k", "not required")
    assert done.stdout.index("test_long LEFT OUT") < done.stdout.index("test_short PASSED")
    assert "test_false_claim FAILED" in done.stdout
    assert "did not run successfully: status" in done.stdout
