# SPDX-License-Identifier: Apache-2.0
"""A task may use the comparison of a saved request only if running the module would have the same result."""

from __future__ import annotations

import grp
import os
import pwd
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible.module_utils.testing import patch_module_args
from ansible.plugins.action import ActionBase
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents import service_requests
from ansible_collections.holdfast.persistence.plugins.modules import _service_apply as service_apply
from ansible_collections.holdfast.persistence.plugins.plugin_utils import run_state
from ansible_collections.holdfast.persistence.plugins.plugin_utils.service_action import ServiceDeployAction

OWNER = {"owner": pwd.getpwuid(os.geteuid()).pw_name, "group": grp.getgrgid(os.getegid()).gr_name}


class Action(ServiceDeployAction):
    """An action without a connection."""

    def __init__(self, name: str, check_mode: bool) -> None:
        self._task = SimpleNamespace(name=name, delegate_to=None, check_mode=check_mode)

    def run(self, tmp: object = None, task_vars: object = None) -> None:
        """The tests call apply."""


class Site:
    """A play whose first task compares the saved requests. The real module runs in this process."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.directory, self.path, self.executions = directory, directory / "service.conf", 0
        self._monkeypatch, self._runs = monkeypatch, 0
        monkeypatch.setattr(service_requests, "DIRECTORY", str(directory / "requests"))
        monkeypatch.setattr(
            ActionBase, "_execute_module", lambda action, _name, arguments, **_: self._execute(action, arguments)
        )
        monkeypatch.setattr(service_apply.RedactedLogModule, "log", lambda *_arguments: None)

    def start(self, compare: bool = True) -> None:
        """Begin a new run."""
        self._runs += 1
        for name in ("CHANGE_MARKER", "CACHED_RESULTS"):
            self._monkeypatch.setattr(run_state, name, self.directory / f"{name}-{self._runs}")
        if compare:
            Action("host", False).apply_service_request({}, {"inventory_hostname": "db1"}, compare_saved=True)
        self.executions = 0

    def write(self, content: str = "password secret\n", name: str = "service.conf", check_mode: bool = False) -> bool:
        """Run a task that manages a file, and return whether it reports a change."""
        files = [{"path": str(self.directory / name), "content": content, "mode": "0600", **OWNER}]
        return bool(
            Action(name, check_mode).apply_service_request({"files": files}, {"inventory_hostname": "db1"})["changed"]
        )

    def _execute(self, action: Action, arguments: dict[str, Any]) -> dict[str, Any]:
        self.executions += 1
        result: dict[str, Any] = {}
        self._monkeypatch.setattr(
            service_apply.RedactedLogModule, "exit_json", lambda _module, **own: result.update(own)
        )
        with patch_module_args({**arguments, "_ansible_check_mode": action._task.check_mode}):
            service_apply.main()
        return result


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    """A host after one run."""
    site = Site(tmp_path, monkeypatch)
    site.start()
    assert site.write()
    return site


def test_satisfied_request_runs_no_module(site: Site) -> None:
    for _run in range(2):
        site.start()
        assert (site.write(), site.executions) == (False, 0)


def test_result_is_used_only_once(site: Site) -> None:
    site.start()
    site.write()
    site.path.unlink()
    assert site.write()


@pytest.mark.parametrize(
    "drift",
    [
        Path.unlink,
        lambda path: path.write_text("other"),
        lambda path: path.write_bytes(b"\xff"),
        lambda path: path.chmod(0o644),
    ],
    ids=["deleted", "edited", "binary", "mode"],
)
def test_drift_is_repaired(site: Site, drift: Callable[[Path], object]) -> None:
    drift(site.path)
    site.start()
    assert site.write()
    assert (site.path.read_text(), site.path.stat().st_mode & 0o777) == ("password secret\n", 0o600)


def test_new_content_is_written(site: Site) -> None:
    site.start()
    assert site.write("new\n")
    assert site.path.read_text() == "new\n"


def test_any_change_discards_the_results(site: Site) -> None:
    site.start()
    assert site.write(name="other.conf")
    site.path.unlink()
    assert site.write()


def test_results_expire(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.start()
    site.path.unlink()
    later = time.time() + run_state.CACHED_RESULT_SECONDS
    monkeypatch.setattr(run_state, "time", SimpleNamespace(time=lambda: later))
    assert site.write()


def test_other_playbooks_and_check_mode_save_nothing(site: Site) -> None:
    saved = {path: path.read_text() for path in (site.directory / "requests").iterdir()}
    site.start(compare=False)
    assert site.write("new\n")
    site.start()
    assert site.write("newer\n", check_mode=True)
    assert {path: path.read_text() for path in (site.directory / "requests").iterdir()} == saved


def test_saved_request_has_no_content(site: Site) -> None:
    (saved,) = (site.directory / "requests").iterdir()
    assert "password secret" not in saved.read_text()
    assert saved.stat().st_mode & 0o777 == 0o600


def test_damaged_request_is_ignored(site: Site) -> None:
    (saved,) = (site.directory / "requests").iterdir()
    saved.write_text(saved.read_text()[:20])
    site.start()
    assert (site.write(), site.executions) == (False, 1)
