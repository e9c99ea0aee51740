# SPDX-License-Identifier: Apache-2.0
"""Debian's extension packages on real servers: installation, logical restore, and the upgrade from PostgreSQL 17 to 18."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical import dump_loader, logical_backup
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical.restore_request import RestoreRequest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import extension_checks
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.context import BackupContext
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import clone
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.restore_host import _ISOLATED
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import requirements
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.extensions import CATALOG
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.settings_check import (
    require_valid_parameters,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import planning
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical import planning as copying
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.rehearsal import rehearse_upgrade
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.server import PostgresServer
from support import plans
from support.extensions import CASES, record_verdicts, verify
from support.lab import eventually
from support.privilege_traps import RECORDER, parse_callers
from support.servers.postgresql_releases import create_wrappers
from support.servers.run_module import run_module

pytestmark = pytest.mark.e2e_full
USER = "nobody" if os.geteuid() == 0 else os.environ["USER"]


def databases(names: Any) -> list[dict[str, Any]]:
    return [{"name": "orderdb", "owner": "orderuser", "extensions": list(names)}]


def start(server: PostgresServer, names: Any = tuple(CASES), **more: str) -> None:
    """Start a server with the parameters that the collection derives from the extensions."""
    planned = plans.plan(patroni_databases=databases(names))["patroni"]["all_parameters"]
    kept = ("shared_preload_libraries", "max_worker_processes")
    settings = {name: str(value) for name, value in planned.items() if "." in name or name in kept}
    jobs = {"cron.launch_active_jobs": "on", "timescaledb.max_background_workers": "16"}
    server.start({**settings, **jobs, "fsync": "off", **more}, f"{server.socket_dir}/log")


def login(server: PostgresServer) -> dict[str, Any]:
    return {"login_unix_socket": server.socket_dir, "login_port": server.port, "login_user": USER}


def declare(server: PostgresServer, names: Any, **options: Any) -> dict[str, Any]:
    roles = [{"name": "orderuser", "flags": ["LOGIN"]}]
    return run_module("postgresql_objects", {**login(server), "roles": roles, "databases": databases(names), **options})


def query(server: PostgresServer, sql: str, database: str = "orderdb") -> str:
    """Run SQL with the search_path that an application has."""
    command = server.client.build_psql_command(server.bin_dir, database, search_path=None, row_security=None)
    return server.run_as_server_user(*command, given=sql).strip()


def assert_job_runs(server: PostgresServer) -> None:
    query(server, "TRUNCATE ticks")
    assert eventually(lambda: query(server, "TABLE ticks"), bool)


@pytest.fixture
def servers() -> Iterator[tuple[PostgresServer, PostgresServer]]:
    """A running PostgreSQL 17 with data of every extension, and the place for version 18."""
    with tempfile.TemporaryDirectory(prefix="hf-", dir="/var/tmp") as directory:
        shutil.chown(directory, USER)
        found = []
        for suite, version in (("trixie", 17), ("forky", 18)):
            packages = {name.replace("VERSION", str(version)) for one in CATALOG.values() for name in one.packages}
            bin_dir = create_wrappers(suite, version, Path(directory, suite), *sorted(packages))
            found.append(PostgresServer(version, f"{directory}/{version}", str(bin_dir), USER, directory, 5432))
        old, new = found
        old.run_as_server_user("initdb", "--no-sync", "--auth=trust", "--locale=C.UTF-8", old.data_dir)
        try:
            start(old)
            declare(old, CASES)
            for case in CASES.values():
                query(old, case.fill)
            yield old, new
        finally:
            old.stop()
            new.stop()


def restore(server: PostgresServer, **options: Any) -> dict[str, Any]:
    dump = f"{server.socket_dir}/dump"
    if not os.path.exists(dump):
        server.run_as_server_user(
            "pg_dump", *server.client.build_cli_arguments("orderdb"), "--format=directory", f"--file={dump}"
        )
    unused = dict.fromkeys(("password", "ca_cert", "client_cert"), "")
    context = BackupContext({"postgresql": {"bin_dir": server.bin_dir, "port": server.port, "user": USER, **unused}})
    target, desired = (
        dump_loader.build_target_server(context, server.socket_dir, ""),
        RestoreRequest("logical", "orderdb", **options),
    )
    return dump_loader.load_dump(
        target, desired, dump, logical_backup.read_database_properties(target.client, "orderdb"), check=False
    )


def test_installed_packages_meet_every_requirement(
    servers: tuple[PostgresServer, PostgresServer], tmp_path: Path
) -> None:
    old, new = servers
    new.run_as_server_user("initdb", "--no-sync", "--auth=trust", "--locale=C.UTF-8", new.data_dir)
    for server in servers:
        if server is new:
            old.stop()
            start(new)
            declare(new, CASES)
        config = tmp_path / "patroni.yml"
        config.write_text(json.dumps({"postgresql": {"bin_dir": server.bin_dir, "data_dir": server.data_dir}}))
        found = requirements.check_host_requirements(
            {**login(server), "config_file": config, "system_user": USER, "required": []}
        )
        assert (found["missing"], found["errors"]) == ([], [])
        assert {one["name"] for one in found["required"] if one["kind"] == "extension"} >= set(CASES)


def test_whole_catalog_is_created_once_and_restored(servers: tuple[PostgresServer, PostgresServer]) -> None:
    server, names = servers[0], [name for name, one in CATALOG.items() if 17 in one.majors]
    assert declare(server, names)["changed"]
    assert not declare(server, names)["changed"]
    assert restore(server, replace=True)["warnings"] == []
    assert set(query(server, "SELECT extname FROM pg_extension").split()) == set(names)
    verify(lambda sql: query(server, sql))
    assert_job_runs(server)
    scheduler = "SELECT 1 FROM pg_stat_activity WHERE datname = 'orderdb' AND application_name ~ 'Worker Scheduler'"
    assert eventually(lambda: server.query(scheduler), bool)


def test_restore_under_another_name_and_of_single_tables(servers: tuple[PostgresServer, PostgresServer]) -> None:
    server = servers[0]
    assert "pg_cron and its jobs were not restored" in restore(server, into="copy")["warnings"][0]
    verify(lambda sql: query(server, sql, "copy"), CASES.keys() - {"pg_cron"})
    for table in ("public.readings", "public.invoices"):
        with pytest.raises(OperationError, match=f"The rows of {table} are stored in child tables"):
            restore(server, tables=(table,), replace=True)
    restore(server, tables=("public.places",), replace=True)
    verify(lambda sql: query(server, sql))


def test_drill_reads_extensions_and_clone_disables_their_jobs(servers: tuple[PostgresServer, PostgresServer]) -> None:
    server = servers[0]
    restored: Any = SimpleNamespace(client=server.client)
    assert [check for check in extension_checks.check_extensions(restored, "orderdb") if not check.ok] == []
    trigger = "CREATE TRIGGER record BEFORE UPDATE ON partman.part_config FOR EACH ROW EXECUTE FUNCTION record_row()"
    query(server, f"SET ROLE orderuser; {RECORDER} {trigger}")
    for extension, schema in (("pg_cron", "pg_catalog"), ("pg_partman", "partman")):
        server.query(clone.build_disable_jobs_sql(extension, schema), "orderdb")
    assert query(server, "SELECT active, automatic_maintenance FROM cron.job, partman.part_config") == "f|off"
    assert parse_callers(Path(server.socket_dir, "log").read_text(encoding="utf-8")) == {}


def test_libraries_in_use_stay_loaded_and_start_during_a_restore(
    servers: tuple[PostgresServer, PostgresServer],
) -> None:
    server = servers[0]
    options = {"login_user": "postgres", **login(server), "extension_prefixes": [], "library_dir": None}
    with pytest.raises(
        OperationError, match="timescaledb would no longer be preloaded, but the database orderdb"
    ) as raised:
        require_valid_parameters({**options, "parameters": {"shared_preload_libraries": "pgaudit"}})
    assert "pgaudit" not in raised.value.problem
    server.stop()
    start(server, **_ISOLATED)
    verify(lambda sql: query(server, sql))


def test_upgrade_rejects_timescaledb_and_keeps_the_others(servers: tuple[PostgresServer, PostgresServer]) -> None:
    old, new = servers
    assert "needs the same TimescaleDB version" in planning.plan_upgrade(old, new, (), 2).problems[0]
    assert sum("Use upgrade_method=in_place" in one for one in copying.plan_upgrade(old, new, (), 2).problems) == 2
    query(old, "DROP TABLE readings; DROP EXTENSION timescaledb")
    # PostgreSQL 17.12 adds a column option that 18.6 rejects, with or without extensions. Never do this to real data.
    for database in ("postgres", "orderdb"):
        old.query("UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text ~ 'pg_attver'", database)
    (problem,) = planning.plan_upgrade(old, new, ["schema"], 2).problems
    assert "geography column with a user-defined SRID" in problem
    query(old, "ALTER TABLE places ALTER position TYPE geography")
    query(old, "UPDATE pg_attribute SET attoptions = NULL WHERE attrelid::regclass::text ~ '^places'")
    assert planning.plan_upgrade(old, new, (), 2).problems == ()
    rehearse_upgrade(old, new, [], 2)
    others = sorted(CASES.keys() - {"timescaledb"})
    Path(new.data_dir, "pg_hba.conf").write_text("local all all trust\n", encoding="utf-8")
    start(new, others)
    assert any("update extension pg_repack" in change for change in declare(new, others)["changes"])
    outdated = "SELECT name FROM pg_available_extensions WHERE installed_version <> default_version"
    assert query(new, outdated) == ""
    assert_job_runs(new)
    record_verdicts("upgrade", {**verify(lambda sql: query(new, sql), others), "timescaledb": "rejected"})
