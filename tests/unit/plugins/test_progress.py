# SPDX-License-Identifier: Apache-2.0
"""The `_progress` action: which modules are routed through it, and what it prints if progress is unavailable."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from ansible.errors import AnsibleConnectionFailure
from ansible_collections.holdfast.persistence.plugins.action._progress import ActionModule

ROOT = Path(__file__).resolve().parents[3]
ROUTES = yaml.safe_load((ROOT / "meta/runtime.yml").read_text(encoding="utf-8"))["plugin_routing"]["modules"]


def test_every_module_without_an_action_is_routed() -> None:
    modules, actions = (
        {path.stem for path in (ROOT / "plugins" / kind).glob("*.py")} for kind in ("modules", "action")
    )
    assert set(ROUTES) == modules - actions
    assert {route["action_plugin"] for route in ROUTES.values()} == {
        "holdfast.persistence._run_module",
        "holdfast.persistence._progress",
        "holdfast.persistence._background",
    }


@pytest.mark.parametrize(
    ("answer", "lines"),
    [
        ({"answers": {"host": {"result": {"work": [{"text": "one"}, {"text": "two"}]}}}}, ["one", "two"]),
        ({"answers": {"host": {"result": {"work": []}}}}, []),
        ({"failed": True, "msg": "no python"}, ["running; progress unavailable: no python"]),
        (AnsibleConnectionFailure("timed out"), ["running; progress unavailable: timed out"]),
    ],
)
def test_failed_progress_query_does_not_fail_the_task(monkeypatch, answer, lines) -> None:
    def execute(_self, **_options):
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(ActionModule, "_execute_module", execute)
    monkeypatch.setattr(ActionModule, "cleanup", lambda _self, force: None)
    assert ActionModule.__new__(ActionModule)._query_progress({}) == lines
