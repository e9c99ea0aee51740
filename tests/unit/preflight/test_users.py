# SPDX-License-Identifier: Apache-2.0
"""Nobody gets the name of a user of the tier's own, and the list of these is what the roles make."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils import own_users

ROOT = Path(__file__).resolve().parents[3]
RULE = "postgresql_user_reserved"


@pytest.mark.parametrize("name", sorted(own_users.POSTGRESQL))
def test_no_user_of_postgresql_is_called_like_one_of_the_tier(sample, name: str) -> None:
    sample = sample.variables(cluster_monitoring=True)
    problem = sample.variables(patroni_users=[{"name": "orders"}, {"name": name}]).only(RULE)
    assert (problem.subject, problem.found) == ("patroni_users", f"a user named {name}")
    assert name in problem.allowed
    assert RULE not in sample.variables(patroni_users=[{"name": f"{name}2"}]).rules()


@pytest.mark.parametrize("name", ["public", "none", "pg_orders"])
def test_a_user_whom_postgresql_would_refuse_is_refused_before_it(sample, name: str) -> None:
    problem = sample.variables(patroni_users=[{"name": "orders"}, {"name": name}]).only("postgresql_user_impossible")
    assert problem.found == f"a user named {name}"
    assert "postgresql_user_impossible" not in sample.variables(patroni_users=[{"name": f"x{name}"}]).rules()


@pytest.mark.parametrize("variable", ["pgbouncer_admin_users", "pgbouncer_stats_users"])
def test_none_of_them_comes_to_pgbouncers_console_but_its_own(sample, variable: str) -> None:
    problem = sample.variables(**{variable: ["operator", "pgbouncer", "dumper"]}).only(RULE)
    assert (problem.subject, problem.found) == (variable, "a user named dumper")


def test_the_exporters_name_is_free_without_metrics(sample) -> None:
    wish = {"patroni_users": [{"name": "monitor"}], "pgbouncer_stats_users": ["monitor"]}
    assert RULE not in sample.variables(cluster_monitoring=False, **wish).rules()
    assert sample.variables(cluster_monitoring=True, **wish).rules().count(RULE) == 2


def test_the_list_has_every_user_whom_the_roles_make() -> None:
    declared = yaml.safe_load((ROOT / "roles/patroni/vars/main.yml").read_text(encoding="utf-8"))
    users = {user["name"] for kind in ("cluster", "backup") for user in declared[f"__patroni_{kind}_users"]}
    assert users | {own_users.CONSOLE, own_users.MONITOR, own_users.RESTORER} == own_users.POSTGRESQL
    (line,) = re.findall(r"host all (\S+?)\{\{ ',(\w+)'", "\n".join(declared["__patroni_hba_reserved"]))
    assert {*line[0].split(","), line[1], "pgbouncer", own_users.CONSOLE} == own_users.POSTGRESQL

    valkey = yaml.safe_load((ROOT / "roles/valkey/vars/main.yml").read_text(encoding="utf-8"))
    rules = (ROOT / "roles/valkey/templates/users.acl.j2").read_text(encoding="utf-8")
    names = re.findall(r"^user (?:\{\{ (__\w+) \}\}|(\w+)) ", rules, re.MULTILINE)
    assert {valkey[variable] if variable else name for variable, name in names} == own_users.VALKEY
