# SPDX-License-Identifier: Apache-2.0
"""The rule table lists exactly the rules that the checks report, and the metrics are derived from it."""

from __future__ import annotations

import ast
import re

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.health import Finding
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.metrics import samples
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.metrics.nagios import format_status_line
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.rules import (
    CRITICAL,
    RULES,
    RULES_BY_COMPONENT,
    find_runbook,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.replication_rules import REMEDIES
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.settings import DECLARED
from support import ROOT, architecture, plans

# Rules whose names the code puts together.
COMPUTED_NAMES = {
    "haproxy_reachable",
    "pgbouncer_reachable",
    "host_holds_majority",
    "zone_holds_majority",
    "node_failed",
    "node_suspected",
}


def list_reported_rules() -> set[str]:
    """Return the rules for which some code makes a finding."""
    found = set()
    for source in architecture.read_sources().values():
        for node in ast.walk(source.tree):
            name = getattr(node.func, "id", "") if isinstance(node, ast.Call) else ""
            if name == "Finding" and node.args and isinstance(node.args[0], ast.Constant):
                found.add(node.args[0].value)
    return found


def build_finding(rule: str, severity: str = "critical", where: str = "somewhere") -> Finding:
    return Finding(rule, severity, where, "found", "allowed", "Do it.")


@pytest.mark.untraced
def test_every_reported_rule_is_declared_once() -> None:
    assert set(RULES) == list_reported_rules() | COMPUTED_NAMES | set(REMEDIES)
    assert len(RULES) == sum(map(len, RULES_BY_COMPONENT.values()))


def test_rules_use_only_the_engines_that_the_collector_evaluates() -> None:
    engines = {"", "host", "member", "balancer", "postgresql", "etcd", "valkey", "backup"}
    assert {rule.engine for rule in RULES.values()} == engines


def test_runbooks_exist_and_critical_rules_have_one() -> None:
    assert [name for name, rule in RULES.items() if rule.runbook and not (ROOT / find_runbook(name)).is_file()] == []
    critical = [rule for rule in RULES.values() if CRITICAL in rule.severity]
    assert [rule.name for rule in critical if not rule.runbook and ".md)" not in rule.expected] == []


def test_checks_receive_the_variables_that_a_rule_lists(monkeypatch: pytest.MonkeyPatch) -> None:
    name = "patroni_guard_failures"
    monkeypatch.delitem(DECLARED, name)
    monkeypatch.setitem(RULES, "slot_active", RULES["slot_active"]._replace(variables=(name,)))
    plan = plans.plan(monitoring_enabled=True, patroni_guard_failures=7)
    agent = plan["monitoring"]["programs"][0]["settings"]
    for options in (plan["checks"], plan["checks"]["queries"]["member"], agent, agent["postgresql"]["audit"]):
        assert options["variables"][name] == 7


def test_passing_rule_has_a_zero_sample() -> None:
    found = list(samples.build_finding_metrics([build_finding("service_active")], ["host"]))
    counts = {(s.labels["rule"], s.labels["severity"]): s.value for s in found if s.name == "holdfast_finding"}
    assert counts.pop(("service_active", "critical")) == 1
    assert set(counts.values()) == {0}
    assert len(counts) == 2 * sum(rule.engine == "host" for rule in RULES.values()) - 1
    (place,) = (s for s in found if s.name == "holdfast_finding_info")
    assert place.labels == {"engine": "host", "rule": "service_active", "severity": "critical", "where": "somewhere"}


def test_finding_locations_are_limited() -> None:
    many = [build_finding("node_unreachable", where=str(number)) for number in range(1000)]
    found = [s for s in samples.build_finding_metrics(many, ["valkey"]) if s.name == "holdfast_finding_info"]
    assert len(found) == samples.MAX_LOCATIONS


@pytest.mark.parametrize(
    ("severities", "errors", "status", "word"),
    [
        ([], {}, 0, "OK"),
        (["info"], {}, 0, "OK"),
        (["warning"], {}, 1, "WARNING"),
        (["warning", "critical"], {}, 2, "CRITICAL"),
        (["warning"], {"etcd": "silent"}, 3, "UNKNOWN"),
        (["critical"], {"etcd": "silent"}, 2, "CRITICAL"),
    ],
)
def test_nagios_line_has_the_status_and_counts(
    severities: list[str], errors: dict[str, str], status: int, word: str
) -> None:
    found = [build_finding("service_active", severity, "node1 | \n node2") for severity in severities]
    code, line = format_status_line(found, errors)
    assert code == status
    assert re.fullmatch(rf"HOLDFAST {word} - [^|\n]+ \| critical=\d+ warning=\d+", line)
