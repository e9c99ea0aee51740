# SPDX-License-Identifier: Apache-2.0
"""Which playbooks run while a host is down, or with --limit."""

from __future__ import annotations

from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.command_options import (
    build_exclude_host_options,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.playbook_spec import host_policy, specification
from hypothesis import given
from hypothesis import strategies as st
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
NODES = ["node1", "node2", "node3"]
ALL = [*NODES, "backup1", "app1"]
GROUPS = {
    "all": ALL,
    "backup": ["backup1"],
    "application": ["app1"],
    **dict.fromkeys(("etcd", "postgresql", "balancer", "valkey"), NODES),
}
POLICIES = {
    path.stem: specification.parse_spec(path.stem, read_yaml(path)).hosts
    for path in sorted(ROOT.glob("playbooks/specs/*.yml"))
}
READ_ONLY = {"check", "endpoints", "init", "kubernetes", "preflight", "report", "status"}


def list_problems(playbook: str, selected: list[str], down: list[str]) -> str:
    return "; ".join(host_policy.find_policy_violations(playbook, POLICIES[playbook], GROUPS, selected, down))


def render_table() -> str:
    """Return the rows of docs/hosts_down.md."""
    cases = ((ALL, ["node2"]), (ALL, ["backup1"]), ([name for name in ALL if name != "node2"], []))
    return "".join(
        f"| `{name}.yml` | {' | '.join('stops' if list_problems(name, *case) else 'runs' for case in cases)} |\n"
        for name in POLICIES
        if name != "init"
    )


def test_published_table_is_current() -> None:
    assert render_table() in (ROOT / "docs/hosts_down.md").read_text(), render_table()


def test_every_playbook_that_changes_hosts_identifies_them() -> None:
    assert {
        name for name, policy in POLICIES.items() if not host_policy.expand_host_selectors(policy.uses, GROUPS)
    } == READ_ONLY


@pytest.mark.parametrize(
    ("down", "message"),
    [(["node9"], "Unknown host node9"), (NODES[:2], "etcd has no quorum"), (ALL, "All selected hosts")],
)
def test_bad_list_is_rejected(down: list[str], message: str) -> None:
    assert message in list_problems("site", ALL, down)


@given(st.sets(st.integers(1, 4), max_size=3))
def test_pgbackrest_gets_exactly_the_running_hosts(down: set[int]) -> None:
    members = {number: {"host": f"db{number}"} for number in range(1, 5)}
    options = {f"pg{number}-host": one["host"] for number, one in members.items()}
    for argument in build_exclude_host_options(members, down):
        name, _equals, value = argument.removeprefix("--").removeprefix("reset-").partition("=")
        options[name] = value
    assert list(options.values()) == [f"db{number}" for number in members if number not in down] + [""] * len(down)
