# SPDX-License-Identifier: Apache-2.0
"""When held pools continue."""

from __future__ import annotations

from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.auto_resume import (
    PausedPoolAction,
    choose_paused_pool_action,
    is_running_primary,
)
from hypothesis import given
from hypothesis import strategies as st

NAMES = st.sets(st.sampled_from(["node1", "node2", "node3"]))


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (None, False),
        ({"role": "primary", "state": "running"}, True),
        ({"role": "master", "state": "running"}, True),
        ({"role": "replica", "state": "running"}, False),
        ({"role": "primary", "state": "stopping"}, False),
    ],
)
def test_primary_must_be_running_and_out_of_recovery(answer: dict[str, Any] | None, expected: bool) -> None:
    assert is_running_primary(answer) is expected


def test_new_primary_is_marked_up_and_the_others_down() -> None:
    assert choose_paused_pool_action("node1", ["node2"], ["node1"]) == PausedPoolAction(up="node2", down=("node1",))
    assert choose_paused_pool_action("node1", ["node2"], []) == PausedPoolAction(up="node2")
    assert choose_paused_pool_action("node1", ["node2"], ["node1", "node2"]) == PausedPoolAction(down=("node1",))


@given(st.sampled_from(["node1", "node2", "node3"]), NAMES, NAMES)
def test_pools_resume_only_when_all_routes_reach_the_new_primary(old: str, leaders: set[str], routes: set[str]) -> None:
    step = choose_paused_pool_action(old, leaders, routes)
    assert step.resume == (len(leaders) == 1 and leaders == routes and old not in leaders)
    if step.up or step.down:
        assert not step.resume
        # Once HAProxy has done so, the pools continue.
        assert choose_paused_pool_action(old, leaders, (routes | {step.up}) - {"", *step.down}).resume
