# SPDX-License-Identifier: Apache-2.0
"""The number of PgBouncer processes, and each one's share of the limits."""

from __future__ import annotations

import re

import pytest
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar, trust_as_template
from ansible_collections.holdfast.persistence.plugins.plugin_utils.applications.pools import Pool
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.facts import HostFacts
from hypothesis import given
from hypothesis import strategies as st
from support import plans

LARGE_POOLS = {"pgbouncer_default_pool_size": 100, "pgbouncer_max_database_connections": 0}
SESSION_POOL = [{"name": "daemons", "pool_mode": "session", "pool_size": 100}]


@pytest.mark.parametrize(
    ("facts", "variables", "count"),
    [
        (HostFacts("trixie", cpus=7), LARGE_POOLS, 1),
        (HostFacts("trixie", cpus=16), LARGE_POOLS, 4),
        (HostFacts("trixie", cpus=64), LARGE_POOLS, 8),
        (HostFacts("trixie", cpus=64), {}, 4),
        (HostFacts("trixie", cpus=64), {"patroni_databases": [{"name": "orderdb"}]}, 2),
        (HostFacts("trixie", cpus=64), {"pgbouncer_databases": [{"name": "small", "pool_size": 1}]}, 1),
        (HostFacts("trixie", cpus=64), {"pgbouncer_databases": SESSION_POOL}, 1),
        (HostFacts("trixie", cpus=64), {"pgbouncer_pool_mode": "session"}, 1),
        (HostFacts("bookworm", cpus=64), LARGE_POOLS, 1),
        (HostFacts("trixie", cpus=64, has_single_pgbouncer=True), LARGE_POOLS, 1),
        (HostFacts("trixie", cpus=2, has_single_pgbouncer=True), {"pgbouncer_processes": 3}, 3),
    ],
)
def test_process_count(facts, variables, count):
    assert plans.plan(facts=dict.fromkeys(plans.HOSTS, facts), **variables)["pgbouncer"]["processes"] == count


@given(processes=st.integers(1, 64), spare=st.integers(0, 1000))
def test_shares_are_never_unlimited_and_never_exceed_the_total(processes, spare):
    options = {"pool_mode": "session", "pool_size": processes + spare, "max_db_connections": 0}
    shares = Pool("a", "a", options=options).divide_limits(processes).options
    assert 0 <= options["pool_size"] - shares["pool_size"] * processes < processes
    assert shares["pool_size"] > 0
    assert (shares["pool_mode"], shares["max_db_connections"]) == ("session", 0)


def test_every_limit_in_the_configuration_is_divided():
    pool = {"name": "own", "pool_size": 16, "min_pool_size": 4, "reserve_pool_size": 8, "max_connections": 24}
    variables = {
        "patroni_databases": [{"name": "orderdb"}],
        "pgbouncer_databases": [pool],
        "pgbouncer_min_pool_size": 8,
        "pgbouncer_max_user_connections": 60,
    }

    def read_limits(processes: int) -> list[int]:
        text = plans.render("pgbouncer/pgbouncer.ini", pgbouncer_processes=processes, **variables)
        return [int(value) for value in re.findall(r"\b(?:\w*pool_size|reserve_pool|max_\w*conn\w*) ?= ?(\d+)", text)]

    totals = read_limits(1)
    assert len(totals) == 14
    assert read_limits(4) == [total // 4 for total in totals]


def test_unit_of_a_single_process_has_no_supervisor_settings():
    """A change to the drop-in would replace the process of every existing load balancer."""
    source = trust_as_template(plans.find_template("pgbouncer/pgbouncer.service.conf").read_text())
    scopes = ({"cluster_plan": plans.plan(pgbouncer_processes=count), "__pgbouncer_library": ""} for count in (1, 4))
    one, four = (Templar(DataLoader(), scope).template(source) for scope in scopes)
    added = [line for line in four.splitlines() if line not in one.splitlines() and not line.startswith("#")]
    assert added == ["Environment=PGBOUNCER_PROCESSES=4", "KillMode=mixed"]
