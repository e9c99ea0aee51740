# SPDX-License-Identifier: Apache-2.0
"""Empty Valkey servers start as a new cluster only if every host is known to have no data."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar, trust_as_template

TASKS = Path(__file__).resolve().parents[3] / "roles/valkey/tasks/service.yml"


@pytest.mark.parametrize(
    ("third", "down", "is_new"),
    [({"intact": False}, [], True), ({"intact": True}, [], False), (None, [], False), (None, ["c"], False)],
    ids=["empty", "with data", "excluded", "down"],
)
def test_cluster_is_new_only_if_all_hosts_are_empty(
    third: dict[str, bool] | None, down: list[str], is_new: bool
) -> None:
    template = yaml.safe_load(TASKS.read_text())[0]["holdfast.persistence._valkey_identity"]["new"]
    hostvars = {name: {"__valkey_configured": {"intact": False}} for name in "ab"}
    hostvars["c"] = {"__valkey_configured": third} if third else {}
    plan = {"groups": {"valkey": list(hostvars)}, "down": {"valkey": down}}
    templar = Templar(DataLoader(), {"cluster_plan": plan, "hostvars": hostvars})
    assert templar.template(trust_as_template(template)) is is_new
