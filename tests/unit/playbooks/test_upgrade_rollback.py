# SPDX-License-Identifier: Apache-2.0
"""The rollback of a logical upgrade keeps the ignore_slots entries without which Patroni would drop other consumers' slots."""

from __future__ import annotations

from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import config
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import StepHost
from support.simulations.upgrade_postgresql import Hosts


@pytest.mark.parametrize("declared", [{}, {"ignore_slots": [{"name": "feed"}]}], ids=str)
@pytest.mark.parametrize("added", [[config.UPGRADE_SLOTS], []], ids=["before the cutover", "after the cutover"])
def test_rollback_removes_only_the_entry_of_the_upgrade(declared: dict[str, Any], added: list[Any]) -> None:
    hosts = Hosts()
    hosts.run(upgrade_action="copy")
    hosts.run(upgrade_action="rollback")
    step = [step for _stage, step, _host, task in hosts.calls if task and task.module == "patroni_config"][-1]
    plan = hosts.load_plan("db1")
    host = StepHost("db1", {**plan, "patroni": {**plan["patroni"], "dynamic": declared}}, hosts.current_options)
    (desired,) = (task.arguments["config"] for task in step.list_tasks(host) if task.module == "patroni_config")
    current = {"ignore_slots": [*declared.get("ignore_slots", ()), *added]}
    assert (
        config.apply_patch(current, config.compute_patch(current, config.preserve_upgrade_settings(current, desired)))
        == declared
    )
