# SPDX-License-Identifier: Apache-2.0
"""All SQL goes through postgresql/client.py, which applies the safe session settings. docs/security.md lists the exceptions."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
SHIPPED = [
    path
    for directory in ("plugins", "roles", "playbooks")
    for path in sorted((ROOT / directory).rglob("*"))
    if path.is_file() and "__pycache__" not in path.parts
]
CLIENTS = (
    "psql|pg_dump|pg_dumpall|pg_restore|pg_amcheck|pg_upgrade|vacuumdb|reindexdb|clusterdb|createdb|dropdb|pgbench"
)
CLIENT = ROOT / "plugins/module_utils/postgresql/client.py"
EXCEPTIONS = {
    # The safe settings are omitted for PgBouncer, which rejects them. It admits only applications and its console users.
    "no settings: local_console.py",
    "no settings: remote_pools.py",
    "no settings: endpoint_check.py",
    "no settings: workload.py",
    # This reads the server's settings as an unprivileged user, with qualified names.
    "no settings: route_probe.py",
    # A physical replication connection has no database.
    "no settings: pgbackrest_replica.py",
    # These replay the output of pg_dump, or the operator's clone_sql.
    "psql: dump_loader.py",
    "psql: server.py",
    "psql: restore_host.py",
    # This streams COPY data out of an event store, and the second file locates psql for it.
    "psql: database.py",
    "psql: arguments.py",
    # The host of a server that is being adopted may have no driver.
    "psql: _postgresql_standalone.py",
    # These stream COPY data from one server to another.
    "psql: bulk_load.py",
    "psql: undo.py",
    # A subscription's connection string is used by the server.
    "connection string: source.py",
    "connection string: initial_sync.py",
    # pg_basebackup opens a physical replication connection, and records the string as primary_conninfo.
    "connection string: target_server.py",
}
RULES = {
    "driver": r"^\s*(import|from) psycopg|\.cursor\(|load_driver\(\)\.",
    "no settings": r"\bsettings=None\b",
    "psql": r"""build_psql_command\(|["/]psql["']""",
    "connection string": r"""(?<!def )build_conninfo\(|["']--(dbname|maintenance-db)=""",
}


def find_violations(source: str) -> list[str]:
    return [rule for rule, pattern in RULES.items() if re.search(pattern, source, re.MULTILINE)]


@pytest.mark.untraced
def test_python_runs_sql_only_through_the_client() -> None:
    sources = [path for path in SHIPPED if path.suffix == ".py" and path != CLIENT]
    found = {f"{rule}: {path.name}" for path in sources for rule in find_violations(path.read_text())}
    assert sorted(found ^ EXCEPTIONS) == []


@pytest.mark.untraced
def test_client_programs_get_their_arguments_from_the_client() -> None:
    """A function that names a client program must use build_cli_arguments, unless it only reads a dump."""
    found = []
    for path in (path for path in SHIPPED if path.suffix == ".py" and path != CLIENT):
        source = path.read_text()
        names_program = re.compile(rf"""["'/]({CLIENTS.removeprefix("psql|")})["']""")
        for node in ast.walk(ast.parse(source)) if names_program.search(source) else ():
            text = ast.unparse(node) if isinstance(node, ast.FunctionDef) else ""
            if names_program.search(text) and not re.search(
                r"build_(cli_arguments|session_options)\(|'--list'|'--file=-'", text
            ):
                found.append(f"{path.name}: {node.name}")
    assert sorted(found) == [
        # These pass the name to a wrapper that adds the arguments, or only locate the program.
        "dump_loader.py: _load_tables",
        "dump_loader.py: _restore_toc_entries",
    ]


@pytest.mark.parametrize(
    ("statement", "rules"),
    [
        ("import psycopg2", ["driver"]),
        ("load_driver().connect(dbname=name)", ["driver"]),
        ("run([f'{directory}/psql', '-d', name])", ["psql"]),
        ("run(['vacuumdb', f'--dbname={name}'])", ["connection string"]),
        ("SqlClient(host, settings=None)", ["no settings"]),
        ("run(['pg_dump', *SqlClient(host).build_cli_arguments(name)])", []),
    ],
)
def test_violation_is_detected(statement: str, rules: list[str]) -> None:
    assert find_violations(statement) == rules


def test_tasks_use_no_other_collections_sql_modules() -> None:
    foreign = re.compile(r"^\s*(?!holdfast\.)\w+\.\w+\.postgresql_\w+:$", re.MULTILINE)
    assert [path.name for path in SHIPPED if path.suffix == ".yml" and foreign.search(path.read_text())] == []


def test_nothing_writes_its_own_startup_options() -> None:
    own = re.compile(r"""(options|PGOPTIONS)["']?\s*[:=]\s*\(?\s*f?["']?-c (?!config_file)""")
    assert [str(path.relative_to(ROOT)) for path in SHIPPED if own.search(path.read_text())] == []


def test_tasks_scripts_and_units_do_not_run_clients() -> None:
    others = [path for path in SHIPPED if path.suffix != ".py" and not {"meta", "specs"} & set(path.parts)]
    command = re.compile(rf"^(?!\s*(#|--|- name:)).*(?<![\w.-])({CLIENTS})(\s+-|\s*$|,\s*['\"]?-)", re.MULTILINE)
    assert [str(path.relative_to(ROOT)) for path in others if command.search(path.read_text())] == []
    for text in (path.read_text() for path in others):
        assert "DATA_SOURCE_NAME" not in text or "PGOPTIONS={{ cluster_plan.patroni.exporter_options }}" in text


def test_security_definer_functions_search_temporary_objects_last() -> None:
    for path in SHIPPED:
        for rest in re.findall(r"LANGUAGE [\w ]+ SECURITY DEFINER\s+(.*)", path.read_text()):
            assert rest.startswith("SET search_path = pg_catalog, pg_temp "), path
