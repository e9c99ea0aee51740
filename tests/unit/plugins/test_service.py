# SPDX-License-Identifier: Apache-2.0
"""The arguments that the `_service` action sends to the host for an agent."""

from __future__ import annotations

import json
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.action._service import (
    add_helper_arguments,
    flatten_enabled_entries,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError

FOLLOW = {"name": "patroni-follow", "user": "postgres", "settings": {"port": 5432}}
FOLLOW_FILES = ["/etc/systemd/system/patroni-follow.service", "/etc/holdfast/patroni-follow.json"]


def arguments(program: dict[str, Any]) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {name: [] for name in ("programs", "files", "units", "absent_units", "absent_paths")}
    add_helper_arguments(found, program)
    return found


def test_service_is_restarted_by_its_code_settings_and_unit() -> None:
    found = arguments(FOLLOW)
    assert {"__main__.py", "patroni_follow.py", "VERSION"} <= set(found["programs"][0]["files"])
    assert [file["path"] for file in found["files"]] == FOLLOW_FILES
    settings = found["files"][1]
    assert (settings["owner"], settings["mode"], json.loads(settings["content"])) == (
        "postgres",
        "0600",
        {"port": 5432},
    )
    (unit,) = found["units"]
    assert unit["restart_on"] == [*FOLLOW_FILES, "/usr/local/lib/holdfast/programs/patroni-follow/VERSION"]


def test_timer_is_restarted_only_by_its_unit_files() -> None:
    (unit,) = arguments({"name": "valkey-respread", "settings": {}})["units"]
    assert (unit["name"], unit["starts"]) == ("valkey-respread.timer", ["valkey-respread.service"])
    assert unit["restart_on"] == [f"/etc/systemd/system/valkey-respread.{kind}" for kind in ("timer", "service")]


def test_absent_program_is_removed_and_no_code_is_sent() -> None:
    assert arguments({**FOLLOW, "state": "absent"}) == {
        "programs": [{"name": "patroni-follow"}],
        "files": [],
        "units": [],
        "absent_units": ["patroni-follow.service"],
        "absent_paths": FOLLOW_FILES,
    }


def test_command_is_an_executable_file() -> None:
    path = "/usr/local/lib/holdfast/pgbackrest-replica"
    found = arguments({"name": "pgbackrest-replica", "command": path})
    assert [(file["path"], file["mode"]) for file in found["files"]] == [(path, "0755")]


def test_unknown_program_is_rejected() -> None:
    with pytest.raises(OperationError, match=r"Helper patroni-folow must have exactly one source file"):
        arguments({"name": "patroni-folow"})


def test_nested_lists_are_flattened_and_conditions_applied() -> None:
    listed = [{"path": "a", "only_if": True}, [{"path": "b"}, {"path": "c", "only_if": False}]]
    assert flatten_enabled_entries(listed) == [{"path": "a"}, {"path": "b"}]
