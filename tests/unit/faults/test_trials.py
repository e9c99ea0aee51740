# SPDX-License-Identifier: Apache-2.0
"""A fault that requires a failover fails its trial unless service resumes while the fault is in place."""

from __future__ import annotations

import math
from dataclasses import replace

import pytest
from support.faults import trials
from support.faults.history import History, Operation, Outcome, Probe
from support.faults.report import Trial


@pytest.mark.parametrize(
    ("name", "routes", "primary", "passes"),
    [
        ("primary's host killed", trials.ROUTES, "node2", True),
        ("primary's host killed", trials.ROUTES[:1], "node2", False),
        ("primary partitioned from etcd", trials.ROUTES, "node1", True),
        ("primary's host paused", (), "node2", True),
        ("primary's host paused", trials.ROUTES, "node1", False),
        ("Valkey primary down", trials.ROUTES, "node1", False),
        ("Valkey primary down", trials.SHARDS, "node1", True),
        ("power loss", (), "node1", True),
    ],
)
def test_service_must_resume_during_the_fault(
    monkeypatch: pytest.MonkeyPatch, name: str, routes: tuple[str, ...], primary: str, passes: bool
) -> None:
    monkeypatch.setattr(trials, "FAILOVER_LIMIT", 0)
    trial, history, later = Trial(name, "node1", 0), History(), math.inf
    history.probes.append(Probe(primary, later, later, writable=True))
    history.operations.extend(
        Operation("client", "set", route, "write", "key", 1, later, later, Outcome.ACKNOWLEDGED) for route in routes
    )
    trials.hold_fault(replace(trials.BY_NAME[name], hold=0), trial, history)
    assert (trial.problem == "") == passes
