# SPDX-License-Identifier: Apache-2.0
"""The packages and parameters that follow from the names of extensions."""

from __future__ import annotations

from typing import Any

import pytest
from support.plans import plan

DATABASES = [{"name": "shop", "extensions": ["vector", "pg_cron", "pgaudit", "pg_stat_statements"]}]
GIVEN = {"shared_preload_libraries": "$libdir/pgaudit, auto_explain"}


@pytest.mark.parametrize(("host", "role"), [("db1", "patroni"), ("backup1", "pgbackrest")])
def test_members_and_backup_hosts_install_and_update_the_packages(host: str, role: str) -> None:
    found = plan(host, patroni_databases=DATABASES, cluster_postgresql_version="18")
    assert "postgresql-18-pgvector" in set(found["host"]["missing_packages"]) & set(found[role]["packages"])
    assert "pgvector" not in str(plan("cache1", patroni_databases=DATABASES)["host"]["missing_packages"])


@pytest.mark.parametrize(
    "variables",
    [
        {"patroni_parameters": GIVEN},
        {"patroni_host_parameters": GIVEN},
        {"patroni_dynamic_config": {"postgresql": {"parameters": GIVEN}}},
    ],
)
def test_libraries_are_appended_to_the_operators_value(variables: dict[str, Any]) -> None:
    parameters = plan(patroni_databases=DATABASES, **variables)["patroni"]["all_parameters"]
    assert parameters["shared_preload_libraries"] == "$libdir/pgaudit, auto_explain,pg_cron,pg_stat_statements"


def test_other_package_for_a_known_extension_keeps_its_configuration() -> None:
    extra = [{"name": "pg_cron", "packages": ["our-cron-VERSION"]}]
    usual, found = (plan(patroni_databases=DATABASES, patroni_extensions_extra=one)["patroni"] for one in ([], extra))
    assert set(found["packages"]) ^ set(usual["packages"]) == {"our-cron-17", "postgresql-17-cron"}
    assert found["all_parameters"] == usual["all_parameters"]
