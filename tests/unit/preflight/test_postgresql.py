# SPDX-License-Identifier: Apache-2.0
"""Databases, pg_hba lines and pools that can't work."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight.postgresql import find_hba_error

ROLES = Path(__file__).resolve().parents[3] / "roles"


@pytest.mark.parametrize("name", ["orderdb", "order-db", "order.db", "order_db2", "2026", "postgres"])
def test_valid_database_name_is_accepted(sample, name):
    assert {"database_name", "invalid_text"}.isdisjoint(sample.variables(patroni_databases=[{"name": name}]).rules())


@pytest.mark.parametrize("name", ["order db", "order=db", "bücher", "-order", "", "a;b", "o" * 64])
def test_invalid_database_name_is_rejected(sample, name):
    problem = sample.variables(patroni_databases=[{"name": "fine"}, {"name": name}]).only("invalid_text")
    assert problem.subject == "patroni_databases[1].name"


def test_name_of_the_console_is_rejected(sample):
    assert "admin console" in sample.variables(patroni_databases=[{"name": "pgbouncer"}]).only("database_name").found


def test_pgbouncer_database_names_are_validated(sample):
    problem = sample.variables(pgbouncer_databases=[{"name": "two words", "database": "orderdb"}]).only("invalid_text")
    assert problem.subject == "pgbouncer_databases[0].name"


@pytest.mark.parametrize(
    "line",
    [
        "hostssl orderdb orderuser 192.0.2.0/24 scram-sha-256",
        "hostssl orderdb,other +readers 192.0.2.0 255.255.255.0 scram-sha-256 clientcert=verify-full",
        "host orderdb all 0.0.0.0/0 reject",
        "local orderdb orderuser peer",
        'hostssl orderdb "order clerks" 192.0.2.0/24 scram-sha-256# a note',
        "hostssl all all 203.0.113.0/24 reject",
    ],
)
def test_lines_for_applications(line):
    assert find_hba_error(line) == ""


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ("", "no rule"),
        ("# a note", "no rule"),
        ("include more.conf", "an include"),
        ("hostls all all 192.0.2.0/24 reject", "unknown connection type hostls"),
        ("hostssl orderdb orderuser", "3 fields, but at least 5 are required"),
        ("hostssl orderdb #orderuser 192.0.2.0/24 md5", "2 fields, but at least 5 are required"),
        ('hostssl all "replicator" 192.0.2.0/24 reject', "system users (replicator)"),
        ("local orderdb", "2 fields, but at least 4 are required"),
        ("hostssl orderdb orderuser 192.0.2.0/24 scram", "unknown authentication method scram "),
        ("host replication all 192.0.2.0/24 reject", "replication rules are managed by the role"),
        ("hostssl all replicator 192.0.2.0/24 reject", "system users (replicator)"),
        ("hostssl all postgres,orderuser 192.0.2.0/24 scram-sha-256", "system users (postgres)"),
        ("hostssl all pgbouncer 0.0.0.0/0 reject", "system users (pgbouncer)"),
        ("local all all reject", "local connection rules that match all users"),
        ("host all all 0.0.0.0/0 reject", "would lock out all clients"),
        ("host all all all reject", "would lock out all clients"),
        ("hostssl all all 192.0.2.0/24 trust", "trust authentication for all users"),
    ],
)
def test_malformed_or_blocking_hba_line_is_rejected(sample, line, fault):
    assert fault in find_hba_error(line)
    problem = sample.variables(patroni_hba=[line]).only("hba_line")
    assert problem.subject == "patroni_hba[0]"


POOLS = {
    "patroni_max_connections": 200,
    "patroni_databases": [{"name": "orderdb"}],
    "patroni_users": [{"name": "orderuser"}, {"name": "reader"}, {"name": "batch"}],
    "pgbouncer_max_database_connections": 60,
    "pgbouncer_default_pool_size": 20,
    "pgbouncer_reserve_pool_size": 5,
    "pgbouncer_session_pool_size": 0,
}


def test_pools_that_fit(sample):
    verdict = sample.variables(**POOLS).verdict()
    assert [item for item in (*verdict.problems, *verdict.warnings) if item.rule.startswith("pool_")] == []


def test_pools_of_one_database_that_do_not_fit_are_rejected(sample):
    problem = sample.variables(**{**POOLS, "patroni_max_connections": 150}).only("pool_size")
    assert problem.found == "up to 180 connections to a single database from 3 balancers"
    assert problem.allowed.startswith("at most 132 (max_connections 150 minus 18")


def test_pools_of_many_databases_are_a_warning(sample):
    problem = sample.variables(**{**POOLS, "patroni_databases": [{"name": "a"}, {"name": "b"}]}).only("pool_sizes")
    assert problem.warning
    assert problem.found.startswith("up to 360 connections")


def test_few_users_need_fewer_connections(sample):
    verdict = sample.variables(**{**POOLS, "patroni_users": [{"name": "x"}], "patroni_max_connections": 100}).verdict()
    assert "pool_size" not in [item.rule for item in verdict.problems]


def test_own_sizes_of_a_database_count(sample):
    wide = {**POOLS, "pgbouncer_databases": [{"name": "orderdb", "max_connections": 100}]}
    assert sample.variables(**wide).only("pool_size").found.startswith("up to 300 connections")
    replicas = {
        **POOLS,
        "pgbouncer_databases": [{"name": "orderdb_ro", "max_connections": 1000, "target": "read_only"}],
    }
    assert "pool_size" not in sample.variables(**replicas).rules()


def test_database_shadowed_by_an_alias_is_rejected(sample):
    both = [{"name": "orderdb"}, {"name": "orderdb_ro"}]
    problem = sample.variables(patroni_databases=both).only("database_shadowed")
    assert "orderdb_ro is shadowed by a PgBouncer alias for orderdb" in problem.found
    pool = [{"name": "orderdb_session", "database": "orderdb"}]
    declared = [{"name": "orderdb"}, {"name": "orderdb_session"}]
    assert "database_shadowed" in sample.variables(patroni_databases=declared, pgbouncer_databases=pool).rules()


def test_explicit_pool_prevents_shadowing(sample):
    both = [{"name": "orderdb"}, {"name": "orderdb_ro"}]
    own = [{"name": "orderdb_ro", "database": "orderdb_ro"}]
    assert "database_shadowed" not in sample.variables(patroni_databases=both, pgbouncer_databases=own).rules()
    fewer = sample.variables(patroni_databases=both, pgbouncer_read_only_databases=["orderdb_ro"])
    assert "database_shadowed" not in fewer.rules()


SESSIONS = {"pgbouncer_session_pool_size": 10, "pgbouncer_session_max_connections": 10}


def test_sessions_are_added_to_the_pools_of_their_database(sample):
    problem = sample.variables(**{**POOLS, **SESSIONS}).only("pool_size")
    assert problem.found == "up to 210 connections to a single database from 3 balancers, 30 of them from session pools"
    assert "pgbouncer_session_max_connections" in problem.remedy
    assert (
        "pool_size" not in sample.variables(**{**POOLS, **SESSIONS, "pgbouncer_max_database_connections": 50}).rules()
    )


def test_databases_without_session_pools_reserve_no_session_connections(sample):
    assert "pool_size" not in sample.variables(**{**POOLS, **SESSIONS, "pgbouncer_session_databases": []}).rules()


def test_explicit_session_pool_counts_once(sample):
    own = {"pgbouncer_databases": [{"name": "orderdb_session", "database": "orderdb", "max_connections": 1}]}
    assert sample.variables(**{**POOLS, **SESSIONS, **own}).only("pool_size").found.startswith("up to 183 connections")


def test_database_with_the_session_name_of_another_one_is_rejected(sample):
    both = [{"name": "orderdb"}, {"name": "orderdb_session"}]
    assert "database_shadowed" in sample.variables(patroni_databases=both).rules()
    fewer = sample.variables(patroni_databases=both, pgbouncer_session_databases=["orderdb_session"])
    assert "database_shadowed" not in fewer.rules()


def test_defaults_support_two_event_store_daemons_on_three_balancers(sample):
    pgbouncer, patroni = (
        yaml.safe_load((ROLES / name / "defaults/main.yml").read_text()) for name in ("pgbouncer", "patroni")
    )
    sizes = {name: value for name, value in pgbouncer.items() if isinstance(value, int)}
    daemons = {"name": "orders_daemon", "database": "orderdb", "pool_mode": "session", "max_connections": 10}
    desired = {**POOLS, **sizes, "patroni_max_connections": patroni["patroni_max_connections"]}
    assert "pool_size" not in sample.variables(**desired, pgbouncer_databases=[daemons]).rules()


def test_several_pgbouncer_processes_are_rejected_on_debian_12(sample):
    bookworm = sample.probe(release="bookworm")
    assert "pool_processes" not in bookworm.probe(cpus=64).rules()
    assert "PgBouncer 1.18" in bookworm.variables(pgbouncer_processes=2).only("pool_processes").allowed
    assert sample.variables(pgbouncer_processes=2).rules() == []


@pytest.mark.parametrize("count", [-1, 65])
def test_pgbouncer_process_count_must_be_in_range(sample, count):
    assert sample.variables(pgbouncer_processes=count).only("pool_processes").allowed == "0 to 64"


def test_limit_below_the_process_count_is_rejected(sample):
    limits = {"pgbouncer_max_user_connections": 3, "pgbouncer_databases": [{"name": "small", "pool_size": 2}]}
    problem = sample.variables(pgbouncer_processes=4, **limits).only("pool_processes")
    assert problem.allowed.startswith("at most 2,")
    assert problem.remedy.endswith("pgbouncer_max_user_connections, pool_size of the pool small.")
    assert sample.variables(pgbouncer_processes=2, **limits).rules() == []


def test_small_shares_and_session_pools_cause_a_warning(sample):
    pools = [{"name": "daemons", "pool_mode": "session"}]
    problem = sample.variables(pgbouncer_processes=5, pgbouncer_databases=pools).only("pool_shares")
    assert problem.warning
    assert problem.found.endswith(": pgbouncer_default_pool_size, the session pool daemons")


def test_connection_budget_includes_the_password_lookups_of_each_process(sample):
    # Three balancers with 25 connections each, and 18 reserved ones.
    exact = sample.variables(patroni_max_connections=93)
    assert exact.rules() == []
    assert exact.variables(pgbouncer_processes=4).only("pool_size").allowed.startswith("at most 66 ")
