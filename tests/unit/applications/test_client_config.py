# SPDX-License-Identifier: Apache-2.0
"""Connection settings as files: what every one of them has to say."""

from __future__ import annotations

import configparser
import json
import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.applications.access import (
    AkkaActorSystem,
    Application,
    PostgresqlLogin,
    ValkeyLogin,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.applications.client_config import (
    FILES,
    build_npgsql_string,
    render_client_files,
)
from hypothesis import given
from hypothesis import strategies as st

ROOT = Path(__file__).parents[3]
POSTGRESQL = PostgresqlLogin(
    ("192.0.2.10",), 6432, "orders", "se;cr'et", ("orderdb",), daemon={"orderdb": "orderdb_session"}
)
VALKEY = ValkeyLogin((("192.0.2.11", 7001), ("2001:db8::1", 7001)), "orders", "secret")
ACTORS = AkkaActorSystem({"name": "orders", "database": "orderdb"}, ("app1:4053", "app2:4053", "app3:4053"))
ORDERS = Application("orders", "dotnet", "/etc/orders", POSTGRESQL, VALKEY, ACTORS)
# Drivers of the table, by the language whose usual one they are.
DRIVERS = {"python": "psycopg", "go": "Go lib/pq 1.10.7", "php": "PHP PDO", "perl": "DBD::Pg"}


@pytest.mark.parametrize("language", ["", "dotnet", "go", "java", "node", "perl", "php", "python", "ruby"])
def test_every_rendered_file_is_listed_for_cleanup(language: str) -> None:
    assert set(render_client_files(replace(ORDERS, language=language))) <= set(FILES)


@pytest.mark.parametrize("language", DRIVERS)
def test_pool_is_the_one_that_the_driver_needs(language: str) -> None:
    seen = json.loads((ROOT / "tests/drivers/results.json").read_text())["drivers"][DRIVERS[language]]["pool"]
    pool = replace(ORDERS, language=language).select_pool_name("orderdb")
    assert pool == {"transaction": "orderdb", "session": "orderdb_session"}[seen]


def test_npgsql_disables_reset_and_daemons_use_a_session_pool() -> None:
    strings = json.loads(render_client_files(ORDERS)["appsettings.json"])["ConnectionStrings"]
    postgresql = [text for name, text in strings.items() if name != "valkey"]
    assert all("No Reset On Close=true" in text for text in postgresql)
    assert not any(word in text for text in postgresql for word in ("Search Path", "Options"))
    assert "Database=orderdb_session;" in strings["orderdb_daemon"]


def test_certificate_is_configured_only_if_required() -> None:
    plain = replace(ORDERS, valkey=replace(VALKEY, certificate=False))
    for language in ("dotnet", "java", "node", "python"):
        both, one = (
            "".join(render_client_files(replace(each, language=language, postgresql=None, actors=None)).values())
            for each in (ORDERS, plain)
        )
        assert "client.crt" in both
        assert "client.crt" not in one
        assert "ca.crt" in one


@given(st.text(st.characters(min_codepoint=33, max_codepoint=126), min_size=1))
def test_password_may_contain_any_character(password: str) -> None:
    postgresql = replace(POSTGRESQL, password=password)
    found = render_client_files(replace(ORDERS, language="python", postgresql=postgresql))
    lines = [shlex.split(line) for line in found["environment"].splitlines()[1:]]
    assert [f"PGPASSWORD={password}"] in lines
    services = configparser.RawConfigParser(delimiters=("=",), comment_prefixes=("#",))
    services.read_string(found["pg_service.conf"])
    assert services["orderdb_ro"]["password"] == password
    compile(found["persistence.py"], "persistence.py", "exec")
    assert build_npgsql_string(ORDERS, postgresql, "orderdb").count("No Reset On Close=true") >= 1


def test_akka_cluster_has_discovery_and_split_brain_resolver() -> None:
    text = render_client_files(ORDERS)["akka.conf"]
    assert '"app2:4053"' in text
    assert "required-contact-point-nr = 2" in text
    assert "active-strategy = keep-majority" in text
    assert "akka.conf" not in render_client_files(replace(ORDERS, actors=None))


def test_properties_file_escapes_non_ascii_characters() -> None:
    application = replace(ORDERS, language="java", postgresql=replace(POSTGRESQL, password="Käse\\brot"))
    assert (
        "spring.datasource.password=K\\u00e4se\\\\brot\n" in render_client_files(application)["application.properties"]
    )


def test_password_that_stackexchange_redis_would_split_is_rejected() -> None:
    with pytest.raises(OperationError, match="contains a comma"):
        render_client_files(replace(ORDERS, valkey=replace(VALKEY, password="one,two")))


@pytest.mark.parametrize(
    ("changes", "key"),
    [
        ({"postgresql": replace(POSTGRESQL, password="hunter${two}")}, "spring.datasource.password"),
        ({"valkey": replace(VALKEY, password="hunter${two}")}, "spring.data.redis.password"),
    ],
)
def test_password_that_spring_would_expand_is_rejected(changes: dict[str, Any], key: str) -> None:
    with pytest.raises(OperationError, match=f"{key} .* placeholder") as caught:
        render_client_files(replace(ORDERS, language="java", **changes))
    assert "hunter" not in str(caught.value)
    assert "hunter${two}" in render_client_files(replace(ORDERS, language="python", **changes))["environment"]
