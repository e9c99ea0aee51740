# SPDX-License-Identifier: Apache-2.0
"""The selection of status queries and their assignment to hosts."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import targets
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status.queries import QUERIES
from hypothesis import given
from hypothesis import strategies as st
from support import ROOT
from support.yaml_files import read_yaml

HOSTS = [f"node{number}" for number in range(5)]
GROUPS = st.dictionaries(
    st.sampled_from(["etcd", "postgresql", "valkey", "balancer"]), st.lists(st.sampled_from(HOSTS), unique=True)
)


def test_every_query_can_be_selected() -> None:
    assert set(targets.select_status_queries(dict.fromkeys(targets.OPTIONAL_QUERIES, True))) == set(QUERIES)
    assert set(targets.ALL_QUERIES) == set(QUERIES)


def test_every_optional_query_is_requested_by_some_playbook() -> None:
    plays = [read_yaml(ROOT / f"playbooks/{name}.yml")[-1] for name in ("status", "check", "report")]
    assert {part for play in plays for part in play["vars"]["__include"]} == set(targets.OPTIONAL_QUERIES)


@pytest.mark.parametrize(
    ("include", "optional"),
    [({"queries": False}, set()), ({"queries": True, "tuning": True}, {"queries", "tuning"})],
)
def test_optional_queries_run_only_on_request(include: dict[str, bool], optional: set[str]) -> None:
    assert set(targets.select_status_queries(include)) - set(targets.STATUS_QUERIES) == optional


def test_status_tables_omit_the_data_that_only_json_shows() -> None:
    tables, document = (targets.select_status_queries({"details": details}) for details in (False, True))
    assert not any(document.values())
    assert (tables["host"], set(document) - set(tables)) == ({"held": False}, {"served"})


@given(
    GROUPS,
    st.dictionaries(st.sampled_from(list(targets.OPTIONAL_QUERIES)), st.booleans()),
    st.sets(st.sampled_from(HOSTS)),
)
def test_each_group_is_queried_once_by_a_reachable_host(
    groups: dict[str, list[str]], include: dict[str, bool], unreachable: set[str]
) -> None:
    names, reachable = targets.select_status_queries(include), [host for host in HOSTS if host not in unreachable]
    first = [name for host in reachable for name in targets.select_queries_for_host(host, groups, names)]
    retried = [name for host in reachable for name in targets.select_queries_for_host(host, groups, names, unreachable)]
    expected = [name for name in names if set(groups.get(targets.GROUPS.get(name, ""), ())) - unreachable]
    assert sorted(name for name in first + retried if name in targets.GROUPS) == sorted(expected)
    assert unreachable or not retried
