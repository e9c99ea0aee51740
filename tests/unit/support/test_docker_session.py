# SPDX-License-Identifier: Apache-2.0
"""Commands in a shared `docker exec` session behave like separate ones."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support.docker_session import open_host
from testinfra.host import Host


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Host]:
    """A host whose `docker exec --interactive NAME` runs the command on this machine."""
    (tmp_path / "docker").write_text('#!/bin/sh\nshift 3\nexec "$@"\n')
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with open_host("node1") as opened:
        yield opened


def test_status_and_output_are_returned_unchanged(host: Host) -> None:
    result = host.run("cat; printf %s; printf %s >&2; exit 3", r"a\n\377", "é")
    assert (result.rc, result.stdout_bytes, result.stderr_bytes) == (3, b"a\n\xff", "é".encode())


def test_commands_share_a_session_but_no_shell_state(host: Host) -> None:
    assert host.check_output("name=1; echo $PPID") == host.check_output("echo $name$PPID")


def test_concurrent_commands_do_not_wait_for_each_other(host: Host, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    commands = [f"timeout 60 cat {tmp_path}/pipe", f"echo sent | timeout 60 tee {tmp_path}/pipe"]
    with ThreadPoolExecutor(2) as pool:
        assert list(pool.map(host.check_output, commands)) == ["sent", "sent"]


def test_lost_session_is_an_error(host: Host) -> None:
    with pytest.raises(AssertionError, match="session in node1 ended"):
        host.run("kill $PPID")
