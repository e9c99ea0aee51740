# SPDX-License-Identifier: Apache-2.0
"""Every operation is interrupted at every point, stays safe, and completes when it is rerun."""

from __future__ import annotations

import re

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support import ROOT
from support.operation_simulator import FAILURE, KILL, OPERATIONS, UNREACHABLE, Fault, Killed, create_simulation


def test_every_operation_has_a_playbook_and_a_simulation() -> None:
    texts = [path.read_text(encoding="utf-8") for path in ROOT.glob("playbooks/**/*.yml")]
    assert sorted({name for text in texts for name in re.findall(r"__operation: (\w+)", text)}) == OPERATIONS
    assert sorted(path.stem for path in ROOT.glob("tests/support/simulations/[!_]*.py")) == OPERATIONS


@pytest.mark.parametrize(
    "kind",
    [pytest.param(KILL, marks=pytest.mark.untraced), FAILURE, pytest.param(UNREACHABLE, marks=pytest.mark.untraced)],
)
@pytest.mark.parametrize("operation", OPERATIONS)
def test_interrupted_operation_is_safe_and_resumes(operation: str, kind: str) -> None:
    uninterrupted = create_simulation(operation)
    uninterrupted.run()
    uninterrupted.assert_complete()
    assert uninterrupted.position
    for position in range(uninterrupted.position):
        hosts = create_simulation(operation)
        # Replay each path once: the cleanup after a failure, and the resumption after a kill.
        hosts.replays = kind == FAILURE
        with pytest.raises(Killed if kind == KILL else OperationError):
            hosts.run(Fault(kind, position))
        print(f"{kind} at {position}, after {hosts.list_steps()[-1:]}")
        hosts.assert_safe(kind)
        hosts.replays = kind == KILL
        hosts.rerun()
        hosts.assert_complete()


@pytest.mark.parametrize("operation", OPERATIONS)
def test_check_mode_does_not_affect_the_next_run(operation: str) -> None:
    previewed, fresh = create_simulation(operation), create_simulation(operation)
    previewed.run(check_mode=True)
    previewed.calls.clear()
    previewed.run()
    fresh.run()
    assert previewed.list_steps() == fresh.list_steps()
