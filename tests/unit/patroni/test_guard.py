# SPDX-License-Identifier: Apache-2.0
"""When a primary steps down because of a fault that Patroni cannot detect, and when it rejoins."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.cluster import PatroniCluster, PatroniMember
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.guard import (
    HOUR,
    HealthGuardState,
    HealthProbeResult,
    HealthThresholds,
    compute_rejoin_delay,
    evaluate_health_probes,
    find_step_down_blocker,
    is_ready_to_rejoin,
    record_step_down,
)
from hypothesis import given
from hypothesis import strategies as st

RULES = HealthThresholds(max_consecutive_failures=3, rejoin_delay=30.0)
WELL = [HealthProbeResult("PostgreSQL"), HealthProbeResult("disk")]
HANGS = [HealthProbeResult("PostgreSQL", "takes no connection", is_hung=True), HealthProbeResult("disk")]
FULL = [HealthProbeResult("PostgreSQL"), HealthProbeResult("disk", "is full")]
LEADER = PatroniMember("node1", "leader", "running", timeline=3)
FIT = PatroniMember("node2", "quorum_standby", "streaming", timeline=3, lag=0)
OTHER = PatroniMember("node3", "quorum_standby", "streaming", timeline=3, lag=0)
CLUSTER = PatroniCluster((LEADER, FIT, OTHER))

inspections = st.lists(st.sampled_from([WELL, HANGS, FULL, HANGS[:1] + FULL[1:]]), max_size=30)


def test_third_consecutive_failure_is_unhealthy() -> None:
    memory, verdicts = HealthGuardState(), []
    for second in range(3):
        memory, verdict = evaluate_health_probes(memory, HANGS, RULES, float(second))
        verdicts.append(verdict.problem)
    assert verdicts == ["", "", "PostgreSQL takes no connection"]
    assert verdict.is_hung


def test_full_disk_does_not_require_a_kill() -> None:
    memory = HealthGuardState(failures={"disk": 2})
    _memory, verdict = evaluate_health_probes(memory, FULL, RULES, 0.0)
    assert (verdict.problem, verdict.is_hung) == ("disk is full", False)


@given(inspections)
def test_subject_is_unhealthy_exactly_if_its_last_probes_failed(history: list[list[HealthProbeResult]]) -> None:
    memory = HealthGuardState()
    for number, findings in enumerate(history, start=1):
        memory, verdict = evaluate_health_probes(memory, findings, RULES, float(number))
        recent = history[max(0, number - RULES.max_consecutive_failures) : number]
        bad = {
            subject
            for index, subject in enumerate(("PostgreSQL", "disk"))
            if len(recent) == RULES.max_consecutive_failures and all(inspect[index].problem for inspect in recent)
        }
        assert {subject for subject in ("PostgreSQL", "disk") if subject in verdict.problem} == bad
        assert verdict.is_hung <= ("PostgreSQL" in bad)


@given(inspections, st.integers(1, 60))
def test_host_rejoins_only_after_staying_healthy_for_the_delay(
    history: list[list[HealthProbeResult]], seconds: int
) -> None:
    memory = record_step_down(HealthGuardState(), 0.0)
    last_bad, now = 0.0, 0.0
    first_well: float | None = None
    for findings in [*history, WELL]:
        now += seconds
        memory, _verdict = evaluate_health_probes(memory, findings, RULES, now)
        if findings is WELL:
            first_well = now if first_well is None else first_well
        else:
            last_bad, first_well = now, None
        if is_ready_to_rejoin(memory, RULES, now):
            assert first_well is not None
            assert now - first_well >= RULES.rejoin_delay
            assert now - last_bad >= RULES.rejoin_delay


@given(st.integers(1, 12))
def test_rejoin_delay_grows_with_each_step_down_up_to_an_hour(times: int) -> None:
    memory = HealthGuardState()
    for number in range(times):
        memory = record_step_down(memory, float(number))
    rest = compute_rejoin_delay(memory, RULES, float(times))
    assert rest == min(RULES.rejoin_delay * 2 ** (times - 1), HOUR)
    assert compute_rejoin_delay(memory, RULES, HOUR * 2) == RULES.rejoin_delay


def test_leader_steps_down_if_another_member_can_take_over() -> None:
    assert find_step_down_blocker(CLUSTER, "node1", True, (), "") == ""
    assert find_step_down_blocker(CLUSTER, "node1", True, ("node2",), "node1") == ""


@pytest.mark.parametrize(
    ("cluster", "sick", "token", "reason"),
    [
        (CLUSTER, (), "node2", "node2 is already out of service, and only one host may be down at a time"),
        (replace(CLUSTER, paused=True), (), "", "Patroni is paused"),
        (
            PatroniCluster((replace(LEADER, role="replica"), replace(FIT, role="leader"))),
            (),
            "",
            "this host is not the leader (current leader: node2)",
        ),
        (
            PatroniCluster((replace(LEADER, role="replica"), FIT)),
            (),
            "",
            "this host is not the leader (current leader: none)",
        ),
        (PatroniCluster((LEADER,)), (), "", "no member can take over: there is no replica"),
        (CLUSTER, ("node2", "node3"), "", "node2 is also unhealthy; node3 is also unhealthy"),
        (PatroniCluster((LEADER, replace(FIT, state="stopped"))), (), "", "node2 is in state 'stopped'"),
        (PatroniCluster((LEADER, replace(FIT, role="replica"))), (), "", "node2 is not a synchronous standby"),
        (PatroniCluster((LEADER, replace(FIT, lag=1 << 30))), (), "", "node2 is 1073741824 bytes behind"),
        (PatroniCluster((LEADER, replace(FIT, tags={"nofailover": True}))), (), "", "node2 has the nofailover tag"),
    ],
)
def test_step_down_blockers_are_explained(
    cluster: PatroniCluster, sick: tuple[str, ...], token: str, reason: str
) -> None:
    assert reason in find_step_down_blocker(cluster, "node1", True, sick, token)


@given(
    st.lists(st.sampled_from(["running", "streaming", "stopped", "crashed"]), min_size=0, max_size=4),
    st.sets(st.sampled_from(["r0", "r1", "r2", "r3"])),
    st.sampled_from(["", "node1", "r0"]),
)
def test_leader_never_steps_down_without_a_candidate_or_while_another_is_out(
    states: list[str], sick: set[str], token: str
) -> None:
    replicas = tuple(
        PatroniMember(f"r{n}", "quorum_standby", state, timeline=3, lag=0) for n, state in enumerate(states)
    )
    reason = find_step_down_blocker(PatroniCluster((LEADER, *replicas)), "node1", True, sick, token)
    fit = [member for member in replicas if member.is_healthy and member.name not in sick]
    assert (reason == "") == (bool(fit) and token in ("", "node1"))
