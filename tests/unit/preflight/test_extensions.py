# SPDX-License-Identifier: Apache-2.0
"""The preflight rules about extensions."""

from __future__ import annotations

import pytest


def databases(*extensions):
    return [{"name": f"db{index}", "extensions": [name]} for index, name in enumerate(extensions)]


@pytest.mark.parametrize(("name", "nearest"), [("pgvector", "vector"), ("PostGIS", "postgis"), ("cron", "pg_cron")])
def test_unknown_extension_gets_a_suggestion(sample, name, nearest):
    assert (
        f"Change the name to {nearest},"
        in sample.variables(patroni_databases=databases(name)).only("extension_unknown").remedy
    )


def test_removed_contrib_module_is_rejected(sample):
    problem = sample.variables(patroni_databases=databases("adminpack")).only("extension_unknown")
    assert "is not available for PostgreSQL 17" in problem.found


def test_described_extension_is_accepted(sample):
    extra = [{"name": "hypopg", "packages": ["postgresql-VERSION-hypopg"]}]
    inventory = sample.variables(patroni_databases=databases("hypopg"), patroni_extensions_extra=extra)
    assert "extension_unknown" not in inventory.rules()


@pytest.mark.parametrize(("count", "parameters"), [(2, {}), (1, {"cron.database_name": "db1"})])
def test_pg_cron_has_one_database(sample, count, parameters):
    inventory = sample.variables(patroni_databases=databases(*["pg_cron"] * count), patroni_parameters=parameters)
    assert inventory.only("extension_database").found == "pg_cron in db0, db1"
