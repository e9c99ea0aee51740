# SPDX-License-Identifier: Apache-2.0
"""The secret lookup creates each secret once, atomically and with private permissions."""

from __future__ import annotations

import multiprocessing
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets.resolver import read_or_create_secret

from .conftest import Evaluate

ROOT = Path(__file__).resolve().parents[3]
PROCESSES = 8


def read_mode(path: Path) -> int:
    return path.stat().st_mode & 0o7777


def list_names(directory: Path) -> set[str]:
    return {path.name for path in directory.iterdir()}


def request_secret(arguments: tuple[str, str]) -> str:
    return read_or_create_secret(arguments[0], arguments[1], 32)


def test_secret_is_generated_once(tmp_path: Path) -> None:
    directory = str(tmp_path / "secrets")
    first = read_or_create_secret(directory, "one", 32)
    assert re.fullmatch(r"[A-Za-z0-9]{32}", first)
    assert read_or_create_secret(directory, "one", 64) == first
    assert read_or_create_secret(directory, "two", 32) != first


def test_length_counts_characters(tmp_path: Path) -> None:
    assert len(read_or_create_secret(str(tmp_path), "long", 100)) == 100


@pytest.mark.parametrize("umask", [0o000, 0o022, 0o077])
def test_files_and_directory_are_private_regardless_of_umask(tmp_path: Path, umask: int) -> None:
    directory = tmp_path / "inventory" / ".secrets"
    before = os.umask(umask)
    try:
        read_or_create_secret(str(directory), "one", 32)
    finally:
        os.umask(before)
    assert read_mode(directory) == 0o700
    assert read_mode(directory / "one") == 0o600


def test_git_ignores_a_new_directory(tmp_path: Path) -> None:
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    read_or_create_secret(str(tmp_path / ".secrets"), "one", 32)
    status = subprocess.run(
        ["git", "status", "--porcelain", "--untracked-files=all"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    )
    assert status.stdout == ""


def test_manually_written_secret_is_read_without_its_newline(tmp_path: Path) -> None:
    (tmp_path / "one").write_text("from the vault\n")
    assert read_or_create_secret(str(tmp_path), "one", 32) == "from the vault"
    assert list_names(tmp_path) == {"one"}


@pytest.mark.parametrize("content", ["", "\n", "  \n"])
def test_empty_file_is_an_error_and_is_kept(tmp_path: Path, content: str) -> None:
    (tmp_path / "one").write_text(content)
    with pytest.raises(ValueError, match=r"one is empty. Write the secret to it, or delete it"):
        read_or_create_secret(str(tmp_path), "one", 32)
    assert (tmp_path / "one").read_text() == content


@pytest.mark.parametrize("name", ["", ".", "..", "../outside", "directory/one", ".gitignore"])
def test_invalid_file_name_is_rejected(tmp_path: Path, name: str) -> None:
    with pytest.raises(ValueError, match="Invalid secret name"):
        read_or_create_secret(str(tmp_path / "secrets"), name, 32)
    assert list_names(tmp_path) == set()


def test_concurrent_processes_get_the_same_secret(tmp_path: Path) -> None:
    questions = [
        (str(tmp_path / "secrets"), f"secret{number}") for number in range(25) for _process in range(PROCESSES)
    ]
    with multiprocessing.get_context("fork").Pool(PROCESSES) as pool:
        answers = pool.map(request_secret, questions, chunksize=1)
    by_name: dict[str, set[str]] = {}
    for (_directory, name), answer in zip(questions, answers, strict=True):
        by_name.setdefault(name, set()).add(answer)
    assert {name: len(values) for name, values in by_name.items()} == {f"secret{number}": 1 for number in range(25)}
    assert list_names(tmp_path / "secrets") == {*by_name, ".gitignore"}


# Stops a process for good in the middle of writing: after the bytes, before the name.
KILLED = """
import os, signal, sys
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets import resolver
setattr(os, sys.argv[2], lambda *arguments: os.kill(os.getpid(), signal.SIGKILL))
resolver.read_or_create_secret(sys.argv[1], "one", 32)
"""


@pytest.mark.parametrize("step", ["fsync", "link"])
def test_killed_process_leaves_no_partial_secret(tmp_path: Path, step: str) -> None:
    killed = subprocess.run(
        [sys.executable, "-c", KILLED, tmp_path, step],
        env={**os.environ, "PYTHONPATH": str(ROOT / ".link")},
        check=False,
    )
    assert killed.returncode == -signal.SIGKILL
    assert not (tmp_path / "one").exists()
    assert re.fullmatch(r"[A-Za-z0-9]{32}", read_or_create_secret(str(tmp_path), "one", 32))


# The variables that are set after preflight has passed.
PREFLIGHT_PASSED = {"__preflight_verdict": {"failed": False}}


def test_lookup_returns_one_secret_for_each_name(tmp_path: Path, evaluate: Evaluate) -> None:
    template = "{{ query('holdfast.persistence.secret', 'one', 'two', 'one', dir=directory, length=40) }}"
    one, two, again = evaluate(template, directory=str(tmp_path / "secrets"), **PREFLIGHT_PASSED)["msg"]
    assert (len(one), len(two)) == (40, 40)
    assert one == again != two
    assert (tmp_path / "secrets/two").read_text() == two + "\n"


def test_lookup_fails_the_task_and_names_the_file(tmp_path: Path, evaluate: Evaluate) -> None:
    (tmp_path / "one").touch()
    result = evaluate("{{ lookup('holdfast.persistence.secret', 'one', dir=directory) }}", directory=str(tmp_path))
    assert result["failed"]
    assert f"secret: The file {tmp_path}/one is empty. Write the secret to it, or delete it" in result["msg"]


def test_lookup_reports_a_directory_that_cannot_be_created(tmp_path: Path, evaluate: Evaluate) -> None:
    (tmp_path / "file").touch()
    template = "{{ lookup('holdfast.persistence.secret', 'one', dir=directory) }}"
    result = evaluate(template, directory=str(tmp_path / "file"), **PREFLIGHT_PASSED)
    assert result["failed"]
    assert f"{tmp_path}/file" in result["msg"]


def test_run_without_preflight_generates_no_secret(tmp_path: Path, evaluate: Evaluate) -> None:
    directory = tmp_path / "secrets"
    result = evaluate("{{ lookup('holdfast.persistence.secret', 'one', dir=directory) }}", directory=str(directory))
    assert result["failed"]
    assert (
        f"The secret one is missing from {directory} and from the secret store. Secrets are generated only by site.yml"
        in result["msg"]
    )
    assert "runbooks/secrets-directory.md" in result["msg"]
    assert not directory.exists()


def test_check_mode_generates_no_secret(tmp_path: Path) -> None:
    directory = tmp_path / "secrets"
    assert len(read_or_create_secret(str(directory), "one", 40, check_mode=True)) == 40
    assert not directory.exists()
    made = read_or_create_secret(str(directory), "one", 40)
    assert read_or_create_secret(str(directory), "one", 40, check_mode=True, may_create=False) == made


def test_check_mode_fails_where_the_real_run_would(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="runbooks/secrets-directory"):
        read_or_create_secret(str(tmp_path), "one", 40, check_mode=True, may_create=False)
