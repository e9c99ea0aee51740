# SPDX-License-Identifier: Apache-2.0
"""The Prometheus text format, the metric definitions, and the choice of the host that runs cluster-wide checks."""

from __future__ import annotations

import re

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.reporting.metrics import BACKUP_METRICS
from ansible_collections.holdfast.persistence.plugins.module_utils.host.prometheus import (
    Family,
    Sample,
    render_exposition_text,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.metrics import check_owner, samples
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.metrics.families import HOST_METRICS
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.rules import RULES
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.cluster import PatroniCluster, PatroniMember
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import parse_cluster_nodes
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.alerts import (
    define_alerts,
    derive_alert_timing,
)
from hypothesis import given
from hypothesis import strategies as st

TIMING = derive_alert_timing({"patroni": {"ttl": 20, "loop_wait": 5}, "etcd": {"election_timeout": 1000}}, 15)


@given(st.text())
def test_label_values_are_escaped(text: str) -> None:
    found = render_exposition_text({"one": Family("Text.", ("name",))}, [Sample("one", 1, {"name": text})])
    (line,) = [line for line in found.split("\n") if line and not line.startswith("#")]
    inside = re.fullmatch(r'one\{name="((?:[^"\\]|\\["\\n])*)"\} 1', line)
    assert inside is not None
    assert re.sub(r"\\(.)", lambda match: {"n": "\n"}.get(match[1], match[1]), inside[1]) == text


def test_sample_with_wrong_labels_is_rejected() -> None:
    with pytest.raises(ValueError, match="requires the labels"):
        render_exposition_text({"one": Family("Text.", ("name",))}, [Sample("one", 1)])


def test_alerts_use_only_stable_metric_names() -> None:
    own = re.compile(r"\b((?:holdfast|patroni|etcd|node|prometheus|alertmanager|pg|redis|haproxy)_[a-z_]+)\b(?!\")")
    names = {
        name for alert in define_alerts(TIMING) for name in own.findall(re.sub(r'"[^"]*"', '""', alert.expression))
    }
    assert {name for name in names if name.startswith("holdfast_")} <= {*HOST_METRICS, *BACKUP_METRICS}
    assert not {name for name in names if name.startswith(("pg_", "redis_", "haproxy_"))}


def test_patroni_leader_owns_the_postgresql_checks() -> None:
    cluster = PatroniCluster((PatroniMember("one", "leader", "running"), PatroniMember("two", "replica", "streaming")))
    assert check_owner.should_run_postgresql_checks(cluster, "one")
    assert not check_owner.should_run_postgresql_checks(cluster, "two")
    assert not check_owner.should_run_postgresql_checks(PatroniCluster(), "one")
    assert not check_owner.should_run_postgresql_checks(None, "one")


def build_view(me: int, failed: tuple[int, ...] = ()) -> str:
    """CLUSTER NODES of three primaries as one of them sees it."""
    slots = ("0-5460", "5461-10922", "10923-16383")
    return "\n".join(
        f"{'abc'[n] * 40} 192.0.2.{n}:7001@17001 {'myself,' if n == me else ''}master{',fail?' if n in failed else ''}"
        f" - 0 0 {n + 1} connected {slots[n]}"
        for n in range(3)
    )


@pytest.mark.parametrize(
    ("failed", "speakers"),
    [((), {0}), ((0,), {1}), ((2,), {0}), ((0, 1), set()), ((1, 2), set())],
)
def test_one_connected_primary_owns_the_valkey_checks(failed: tuple[int, ...], speakers: set[int]) -> None:
    alive = [node for node in range(3) if node not in failed]
    assert {
        node
        for node in alive
        if check_owner.should_run_valkey_shard_checks([parse_cluster_nodes(build_view(node, failed))])
    } == speakers


@pytest.mark.parametrize(
    ("who", "playbook"),
    [
        ("root on desk (site.yml, process 47)", "site.yml"),
        ("root on desk (a.yml b.yml, process 47)", "a.yml"),
        ("?", "unknown"),
    ],
)
def test_operation_is_labeled_with_its_playbook(who: str, playbook: str) -> None:
    (sample,) = samples.build_running_playbook_metric({"id": "1", "who": who})
    assert sample.labels == {"playbook": playbook}
    assert list(samples.build_running_playbook_metric({})) == []


def test_alerts_select_only_findings_that_can_be_exported() -> None:
    selectors = {
        (name, severity)
        for alert in define_alerts(TIMING)
        for names, severity in re.findall(r'rule=~"([^"]+)",severity="(\w+)"', alert.expression)
        for name in names.split("|")
    }
    assert ("backup_unlocked", "critical") in selectors
    possible = {(name, severity) for name, rule in RULES.items() if rule.engine for severity in rule.severity.split()}
    assert sorted(selectors - possible) == []
