# SPDX-License-Identifier: Apache-2.0
"""Applications in several languages connect with the settings that endpoints.yml generates, each through its own drivers.

The test_lab_ tests use the lab. The test_local_ tests use servers on the loopback interface, with HAProxy and PgBouncer configured
from the roles' templates, and with client certificates.
"""

from __future__ import annotations

import json
import re
import shutil
import signal
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.plugin_utils.applications.access import (
    AkkaActorSystem,
    Application,
    PostgresqlLogin,
    ValkeyLogin,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.applications.client_config import render_client_files
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.certificates import (
    encode_key_der,
    parse_private_key,
)
from drivers.catalog import install_libraries
from drivers.deployment import DATABASE, OWNER, Deployment
from support import INVENTORIES, ROOT, clients, dotnet, packages
from support.lab import Lab
from support.servers.run_module import run_module
from support.servers.valkey_servers import PASSWORD, ValkeyServers
from support.snapshots import INSTALLED, Snapshot

WITH_APPLICATIONS = f"--inventory={INVENTORIES / 'applications'}"
LANGUAGES = ("dotnet", "java", "node", "python")
ACTOR_NODES = ("127.0.0.11:4053", "127.0.0.12:4053", "127.0.0.13:4053")


def add_applications(lab: Lab) -> None:
    lab.play("site", WITH_APPLICATIONS)
    assert lab.play("endpoints", WITH_APPLICATIONS).changes


APPLICATIONS = Snapshot("applications", prepare=add_applications, parent=INSTALLED)
pytestmark = pytest.mark.snapshot(APPLICATIONS)


@pytest.fixture(scope="module", autouse=True)
def libraries() -> None:
    packages.require("java=default-jdk-headless", "psql=postgresql-client", f"{clients.JDBC}=libpostgresql-jdbc-java")
    install_libraries()


@pytest.fixture
def endpoints(lab: Lab) -> Path:
    """The directory that holds a subdirectory of settings for each of the lab's applications."""
    return lab.secrets / "endpoints"


def assert_actor_cluster_loses_no_event(directory: Path, database: str) -> None:
    """Run an actor system that loses one of its nodes."""
    words = ("akka", "cluster", "--config", directory / "akka.conf", "--service", "orders", "--seconds", "60")
    output = dotnet.run(*words, WITNESS_CONNECTION=clients.read_connection_strings(directory)[database])
    reports = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    print(reports)
    assert reports[0]["formed"]
    assert reports[-1]["acknowledged"] > 0
    assert reports[-1]["lost"] == 0


@pytest.mark.nondestructive
def test_lab_second_run_changes_nothing(lab: Lab) -> None:
    assert lab.play("site", WITH_APPLICATIONS).changes == {}
    assert lab.play("endpoints", WITH_APPLICATIONS).changes == {}


@pytest.mark.nondestructive
@pytest.mark.parametrize("service", ["reportsdb", "reportsdb_ro", "reportsdb_session"])
def test_lab_libpq(endpoints: Path, service: str) -> None:
    assert clients.connect_with_psql(endpoints / "reports", service) == "reports"


@pytest.mark.nondestructive
def test_lab_python_node_and_java(endpoints: Path, tmp_path: Path) -> None:
    assert clients.connect_with_python(endpoints / "reports") == ["reports", "kept"]
    assert clients.connect_with_node(endpoints / "mails", tmp_path) == ["mails", "kept"]
    assert clients.connect_with_java(endpoints / "bills", tmp_path) == ["bills"]


@pytest.mark.dotnet
@pytest.mark.shared
def test_lab_marten_appends_and_projects_during_a_switchover(lab: Lab, endpoints: Path, tmp_path: Path) -> None:
    strings = clients.read_connection_strings(endpoints / "orders")
    pool, daemon = ({"WITNESS_CONNECTION": strings[name]} for name in ("ordersdb", "ordersdb_daemon"))
    acknowledged = tmp_path / "ids"
    with ThreadPoolExecutor(2) as threads:
        load = threads.submit(dotnet.run, "marten", "load", "--seconds", "40", "--out", acknowledged, **pool)
        projection = threads.submit(dotnet.run, "marten", "daemon", "--seconds", "60", **daemon)
        lab.play("switchover")
        print(load.result()[-500:], projection.result()[-500:])
    print(dotnet.run("marten", "verify", "--acknowledged", acknowledged, **pool)[-500:])


@pytest.mark.dotnet
@pytest.mark.shared
def test_lab_actors_lose_no_event_during_a_switchover(lab: Lab, endpoints: Path) -> None:
    with ThreadPoolExecutor(1) as threads:
        actors = threads.submit(assert_actor_cluster_loses_no_event, endpoints / "orders", "ordersdb")
        lab.play("switchover")
        actors.result()


@pytest.mark.dotnet
@pytest.mark.nondestructive
def test_lab_stackexchange_redis(endpoints: Path) -> None:
    print(clients.connect_with_stackexchange(endpoints / "orders", "cache"))
    print(clients.connect_with_stackexchange(endpoints / "orders", "load", "--seconds", "10"))


@pytest.mark.nondestructive
def test_lab_unknown_application_is_rejected_with_a_suggestion(lab: Lab) -> None:
    done = lab.play("endpoints", WITH_APPLICATIONS, expect="failure", endpoints_applications="order")
    assert "Unknown application order." in done.failures
    assert "Did you mean orders?" in done.failures


@pytest.mark.shared
def test_lab_retired_application_loses_its_credentials_but_no_data(lab: Lab, endpoints: Path) -> None:
    original, copy = endpoints / "reports", lab.secrets / "reports.copy"
    shutil.copytree(original, copy)
    services = copy / "pg_service.conf"
    services.write_text(services.read_text().replace(str(original), str(copy)))
    clients.connect_with_psql(copy, "reportsdb", "CREATE TABLE kept AS SELECT 1 AS id")

    # An inventory that lacks an application may be outdated, so access continues until an operator confirms.
    lab.play("site")
    clients.connect_with_psql(copy, "reportsdb")
    assert (lab.exported / "postgresql_user_reports").exists()

    lab.play("site", confirm_retire=lab.cluster)
    assert lab.play("site").changes == {}
    with pytest.raises(AssertionError, match="FATAL"):
        clients.connect_with_psql(copy, "reportsdb")
    assert not original.exists()
    assert not (lab.exported / "postgresql_user_reports").exists()
    assert not list((lab.exported / "tls/clients").glob("reports*"))

    add_applications(lab)
    assert clients.connect_with_psql(original, "reportsdb", "SELECT id FROM kept") == "1"


def write_settings(application: Application, directory: Path, ca: Path, pem: Path) -> Path:
    """Create an application's directory as endpoints.yml does."""
    directory.mkdir()
    key, certificate = (
        re.search(f"-----BEGIN {kind}-.*?-----END {kind}-----\n", pem.read_text(), re.DOTALL)
        for kind in ("PRIVATE KEY", "CERTIFICATE")
    )
    assert key
    assert certificate
    contents = {
        "ca.crt": ca.read_text(),
        "client.key": key[0],
        "client.crt": certificate[0],
        **render_client_files(application),
    }
    for name, text in contents.items():
        (directory / name).write_text(text)
        (directory / name).chmod(0o600)
    (directory / "client.der").write_bytes(encode_key_der(parse_private_key(key[0].encode())))
    return directory


def write_valkey_settings(directory: Path, language: str, servers: ValkeyServers, ports: Sequence[int]) -> Path:
    """Create the directory of a Valkey application whose seed nodes are these ports, in this order."""
    access = ValkeyLogin(tuple(("127.0.0.1", port) for port in ports), "orders", PASSWORD)
    application = Application("orders", language, str(directory), valkey=access)
    assert servers.certificates
    return write_settings(application, directory, servers.certificates.ca, servers.certificates.combined)


@pytest.fixture(scope="module")
def sql(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Path]]:
    """The settings directory of a PostgreSQL application, for each language."""
    root = tmp_path_factory.mktemp("sql")
    with Deployment() as tier:
        for schema in ("events", "akka_journal", "akka_snapshots"):
            tier.execute(f"CREATE SCHEMA {schema} AUTHORIZATION {OWNER}")
        tier.execute(
            f"ALTER ROLE {OWNER} IN DATABASE {DATABASE} SET search_path = events, akka_journal, akka_snapshots, public"
        )
        # There is no replica, so the read-only pool also connects to the primary.
        bouncer = tier.start_pgbouncer("trixie", {})
        access = PostgresqlLogin(
            ("127.0.0.1",), bouncer.port, OWNER, OWNER, (DATABASE,), daemon={DATABASE: f"{DATABASE}_session"}
        )
        directories = {}
        for language in LANGUAGES:
            actors = (
                AkkaActorSystem({"name": "orders", "database": DATABASE}, ACTOR_NODES) if language == "dotnet" else None
            )
            application = Application("orders", language, str(root / language), access, actors=actors)
            directories[language] = write_settings(
                application, root / language, tier.certificates.ca, tier.certificates.pem
            )
        yield directories


@pytest.fixture(scope="module")
def valkey() -> Iterator[ValkeyServers]:
    """A Valkey cluster with an application user that has the role's default ACL."""
    rules = yaml.safe_load((ROOT / "roles/valkey/defaults/main.yml").read_text())["valkey_user_rules"]
    with ValkeyServers("8.1", 6, secure=True) as servers:
        run_module("valkey_cluster", {"nodes": servers.nodes(), "replicas": 1, **servers.login})
        servers.all("ACL", "SETUSER", "orders", "on", f">{PASSWORD}", *rules.split())
        yield servers


@pytest.fixture(scope="module")
def cache(valkey: ValkeyServers, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The settings directory of a Valkey application, for each language."""
    root = tmp_path_factory.mktemp("cache")
    return {language: write_valkey_settings(root / language, language, valkey, valkey.ports) for language in LANGUAGES}


@pytest.fixture
def hung(valkey: ValkeyServers, request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """Settings, for the language in the parameter, whose first seed node is the stopped primary of the client's key."""
    key = f"kept:{request.param}"
    [owner] = [port for port in valkey.ports if "MOVED" not in valkey.cli(port, "GET", key, check=False)]
    others = [port for port in valkey.ports if port != owner]
    valkey.processes[owner].send_signal(signal.SIGSTOP)
    yield write_valkey_settings(tmp_path / request.param, request.param, valkey, [owner, *others])
    valkey.processes[owner].send_signal(signal.SIGCONT)
    run_module("valkey_cluster", {"nodes": valkey.nodes(), "replicas": 1, **valkey.login})


@pytest.mark.parametrize("pool", ["", "_ro", "_session"])
def test_local_libpq(sql: dict[str, Path], pool: str) -> None:
    assert clients.connect_with_psql(sql["python"], DATABASE + pool) == OWNER


def test_local_environment_file(sql: dict[str, Path]) -> None:
    variables = clients.read_environment_file(sql["java"])
    assert clients.run("psql", "-Atc", "SELECT current_user", environment=variables).strip() == OWNER
    assert clients.run("psql", "-At", variables["DATABASE_URL"], "-c", "SELECT current_database()").strip() == DATABASE


def test_local_python(sql: dict[str, Path], cache: dict[str, Path]) -> None:
    assert clients.connect_with_python(sql["python"]) == [OWNER]
    assert clients.connect_with_python(cache["python"]) == ["kept"]


def test_local_node(sql: dict[str, Path], cache: dict[str, Path], tmp_path: Path) -> None:
    assert clients.connect_with_node(sql["node"], tmp_path) == [OWNER]
    assert clients.connect_with_node(cache["node"], tmp_path) == ["kept"]


@pytest.mark.parametrize("hung", ["python"], indirect=True)
def test_local_python_fails_over_from_a_hung_primary(hung: Path) -> None:
    assert clients.connect_with_python(hung) == ["kept"]


@pytest.mark.parametrize("hung", ["node"], indirect=True)
def test_local_node_fails_over_from_a_hung_primary(hung: Path, tmp_path: Path) -> None:
    assert clients.connect_with_node(hung, tmp_path) == ["kept"]


def test_local_java(sql: dict[str, Path], tmp_path: Path) -> None:
    assert clients.connect_with_java(sql["java"], tmp_path) == [OWNER]


@pytest.mark.dotnet
def test_local_npgsql(sql: dict[str, Path]) -> None:
    print(dotnet.run("npgsql", "options", WITNESS_CONNECTION=clients.read_connection_strings(sql["dotnet"])[DATABASE]))


@pytest.mark.dotnet
def test_local_marten_appends_through_the_pool_and_projects_in_a_session(sql: dict[str, Path], tmp_path: Path) -> None:
    strings = clients.read_connection_strings(sql["dotnet"])
    pool, daemon = ({"WITNESS_CONNECTION": strings[name]} for name in (DATABASE, f"{DATABASE}_daemon"))
    acknowledged = tmp_path / "ids"
    print(dotnet.run("marten", "load", "--clients", "2", "--seconds", "5", "--out", acknowledged, **pool)[-500:])
    print(dotnet.run("marten", "daemon", "--seconds", "15", **daemon)[-500:])
    print(dotnet.run("marten", "verify", "--acknowledged", acknowledged, **pool)[-500:])


@pytest.mark.dotnet
def test_local_actors_form_a_cluster_and_lose_no_event(sql: dict[str, Path]) -> None:
    assert_actor_cluster_loses_no_event(sql["dotnet"], DATABASE)


@pytest.mark.dotnet
def test_local_stackexchange_redis(cache: dict[str, Path]) -> None:
    print(clients.connect_with_stackexchange(cache["dotnet"], "cache"))
    print(clients.connect_with_stackexchange(cache["dotnet"], "load", "--seconds", "5"))
