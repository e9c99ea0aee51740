# SPDX-License-Identifier: Apache-2.0
"""The guard's disk probe, clock check, check for a frozen Patroni, and configuration reload."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

import pytest


@pytest.fixture(name="program")
def _program(load: Callable[[str], ModuleType], monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    program = load("patroni_guard")
    # Each Disk forks a process, which would outlive the test.
    monkeypatch.setattr(program, "DiskProbe", lambda *_arguments, **_options: None)
    return program


def test_probe_writes_to_an_initialized_directory(program: ModuleType, tmp_path: Path) -> None:
    (tmp_path / "PG_VERSION").touch()
    assert program.probe_directory(str(tmp_path), 0) == ""
    assert (tmp_path / program.PROBE_FILE).stat().st_size == 0


@pytest.mark.parametrize("left", [False, True], ids=["empty", "with a probe of before"])
def test_uninitialized_directory_stays_empty(program: ModuleType, tmp_path: Path, left: bool) -> None:
    """pgBackRest and pg_basebackup require an empty directory."""
    if left:
        (tmp_path / program.PROBE_FILE).touch()
    assert program.probe_directory(str(tmp_path), 1 << 62) == ""
    assert list(tmp_path.iterdir()) == []


def test_full_file_system_is_reported(program: ModuleType, tmp_path: Path) -> None:
    (tmp_path / "PG_VERSION").touch()
    assert program.probe_directory(str(tmp_path), 1 << 62).startswith("is full")


def test_missing_directory_is_not_reported(program: ModuleType, tmp_path: Path) -> None:
    assert program.probe_directory(str(tmp_path / "lab"), 0) == ""


@pytest.mark.parametrize("step", [3600.0, -3600.0])
def test_patroni_is_woken_once_per_clock_jump(
    program: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: float
) -> None:
    offset, answers, woken = 0.0, [False, True], []
    monkeypatch.setattr(program, "read_clock_offset", lambda: offset)
    settings = {"failures": 3, "rest": 30, "stop_timeout": 8, "minimum_free": 1, "data_dir": str(tmp_path)}
    guard = program.FailoverGuard(settings, str(tmp_path))

    def wake() -> bool:
        woken.append(offset)
        return answers.pop(0)

    monkeypatch.setattr(guard, "_trigger_patroni_ha_loop", wake)
    for _inspect in range(20):
        offset += 0.2
        guard.wake_patroni_after_clock_jump()
    assert woken == [], "a clock that is slewed"
    offset += step
    for _inspect in range(5):
        guard.wake_patroni_after_clock_jump()
    assert len(woken) == 2, "again where Patroni did not answer, then no more"


@pytest.mark.parametrize(
    ("state", "resumes", "is_killed"),
    [("active", False, True), ("active", True, False), ("deactivating", False, False)],
)
def test_only_a_process_that_stays_frozen_is_killed(
    program: ModuleType, monkeypatch: pytest.MonkeyPatch, state: str, resumes: bool, is_killed: bool
) -> None:
    def wait_for_cpu_time() -> None:
        before = program.read_cpu_ticks(process.pid)
        assert program.wait_until(lambda: program.read_cpu_ticks(process.pid) > before, 30, 0.01)

    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as process:
        try:
            service = program.PatroniService(8)
            properties = {"--property=MainPID": str(process.pid), "--property=ActiveState": state}
            monkeypatch.setattr(service, "_run_systemctl", lambda _verb, name, *_words: properties[name])
            for _check in range(2):
                wait_for_cpu_time()
                assert not service.is_idle(0)
            process.send_signal(signal.SIGSTOP)
            os.waitpid(process.pid, os.WUNTRACED)
            service.is_idle(0)
            assert service.is_idle(60)
            assert not service.is_idle(60), "once per period"
            if resumes:
                process.send_signal(signal.SIGCONT)
                wait_for_cpu_time()
            assert service.kill_if_still_idle() == is_killed
            if is_killed:
                assert process.wait(30) == -signal.SIGKILL
        finally:
            process.kill()


def test_rotated_password_is_reloaded(program: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    config = tmp_path / "config.yml"
    monkeypatch.setattr(program.agent, "CONFIG_PATH", str(config))
    settings = {"failures": 3, "rest": 30, "stop_timeout": 8, "minimum_free": 1, "data_dir": str(tmp_path)}
    guard = program.FailoverGuard(settings, str(tmp_path))
    for number, password in enumerate(("old", "new")):
        config.write_text(f"etcd3: {{password: {password}}}")
        os.utime(config, (number, number + 1))
        guard._keys = "a login with the password of before"
        assert guard._read_patroni_config() == {"etcd3": {"password": password}}
        assert guard._keys is None
