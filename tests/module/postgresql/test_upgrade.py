# SPDX-License-Identifier: Apache-2.0
"""postgresql_upgrade against real servers: bookworm's 15 becomes trixie's 17, each with its own C library and ICU."""

from __future__ import annotations

import functools
import os
import pwd
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import stages
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.rehearsal import rehearse_upgrade
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.server import PostgresServer
from support.servers.ports import free_ports
from support.servers.postgresql_releases import create_wrappers
from support.servers.run_module import ModuleFailedError, run_module, start
from support.throttling import find_processes, slow_down

USER = "postgres" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name
ROWS = 20_000
# Strings that ICU 72 and 76 sort differently: around apostrophes.
NAMES = "SELECT DISTINCT 'x' || chr(39) || g || s FROM generate_series(1, 40) g, unnest(ARRAY['a', ' b', '''', U&'\\2019z']) s"
DIGEST = "SELECT md5(string_agg(t::text, ',' ORDER BY id)) FROM {} t"


@dataclass
class Member:
    """A cluster host, represented by a directory that contains both data directories."""

    name: str
    directory: Path
    programs: dict[int, Path]
    # The WAL directory, if it is outside the data directory.
    wal: Path | None = None
    port: int = field(default_factory=lambda: free_ports(1)[0])

    @property
    def waldir(self) -> list[str]:
        """What initdb and pg_basebackup are told about the WAL."""
        return [f"--waldir={self.wal}"] if self.wal else []

    def data(self, version: int) -> Path:
        """Return the data directory of a version."""
        return self.directory / str(version) / "lab"

    def run(self, version: int, name: str, *arguments: object) -> None:
        """Run a program of a version; its output is part of the error."""
        command = [str(self.programs[version] / name), *map(str, arguments)]
        user = USER if os.geteuid() == 0 else None
        with tempfile.TemporaryFile("w+") as output:
            done = subprocess.run(
                command, env={"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"}, user=user, cwd="/",
                stdout=output, stderr=output, check=False, timeout=90,
            )  # fmt: skip
            output.seek(0)
            assert done.returncode == 0, f"{' '.join(command)}: {output.read()}"

    def start(self, version: int, *settings: str) -> None:
        """Start a version's server, with rules of its own as Patroni writes them."""
        (self.data(version) / "pg_hba.conf").write_text("local all all trust\nlocal replication all trust\n")
        own = [
            f"port={self.port}",
            f"unix_socket_directories={self.directory}",
            "listen_addresses=",
            "fsync=off",
            *settings,
        ]
        options = " ".join(f"-c '{setting}'" for setting in own)
        log = self.directory / f"{version}.log"
        self.run(version, "pg_ctl", "start", "--wait", "-D", self.data(version), "-l", log, "-o", options)

    def stop(self, version: int) -> None:
        """Stop a version's server."""
        self.run(version, "pg_ctl", "stop", "--mode=fast", "-D", self.data(version))

    def follow(self, version: int, primary: Member) -> None:
        """Start a version's server as a replica."""
        (self.data(version) / "standby.signal").touch()
        self.start(version, f"primary_conninfo=host={primary.directory} port={primary.port} user={USER}")

    def ask(self, statement: str, database: str = "postgres") -> Any:
        """Return the first column of the first row."""
        where = {"host": str(self.directory), "port": self.port, "user": USER, "dbname": database}
        with psycopg.connect(**where, autocommit=True) as connection:
            cursor = connection.execute(statement)
            row = cursor.fetchone() if cursor.description else None
            return row[0] if row else None

    def wait(self, condition: str) -> None:
        """Wait until a condition is true."""
        deadline = time.monotonic() + 60
        while not self.ask(f"SELECT {condition}"):
            assert time.monotonic() < deadline, f"{self.name}: never true: {condition}"
            time.sleep(0.05)

    def options(self, step: str, **options: Any) -> dict[str, Any]:
        """Return the module's options for a step."""
        versions = {
            name: {"version": version, "data_dir": str(self.data(version)), "bin_dir": str(self.programs[version])}
            for name, version in (("old", 15), ("new", 17))
        }
        own = {
            "directory": str(self.directory / "root"),
            "user": USER,
            "unit": "",
            "config_file": str(self.directory / "patroni.yml"),
        }
        reach = {"socket_dir": str(self.directory), "port": self.port, "jobs": 2, "wal_dir": str(self.wal or "")}
        return {"step": step, **versions, **own, **reach, **options}

    def step(self, step: str, **options: Any) -> dict[str, Any]:
        """Run a step of the module."""
        return run_module("_postgresql_upgrade", self.options(step, **options))

    def begin(self, step: str) -> subprocess.Popen[str]:
        """Start a step of the module."""
        return start("_postgresql_upgrade", self.options(step))


def wait_for(condition: Callable[[], bool]) -> None:
    """Wait until a condition is true."""
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


@pytest.fixture(scope="session")
def programs() -> Iterator[dict[int, Path]]:
    """The programs of both versions."""
    with tempfile.TemporaryDirectory(prefix="holdfast-releases-", dir="/var/tmp") as directory:
        Path(directory).chmod(0o755)
        yield {
            15: create_wrappers("bookworm", 15, Path(directory, "bookworm")),
            17: create_wrappers("trixie", 17, Path(directory, "trixie")),
        }


@pytest.fixture
def members(programs: dict[int, Path], request: pytest.FixtureRequest) -> Iterator[list[Member]]:
    """A primary of version 15 and two replicas that stream. Its parameter: whether their WAL is elsewhere."""
    directory = Path(tempfile.mkdtemp(prefix="hf-", dir="/var/tmp"))
    directory.chmod(0o755)
    elsewhere = getattr(request, "param", False)
    found = [
        Member(name, directory / name, programs, directory / name / "wal/lab" if elsewhere else None) for name in "abc"
    ]
    for member in found:
        (member.directory / "15").mkdir(parents=True)
        (member.directory / "wal").mkdir()
        for path in (member.directory, member.directory / "15", member.directory / "wal"):
            if os.geteuid() == 0:
                shutil.chown(path, USER)
    primary = found[0]
    options = ["-U", USER, "--no-sync", "--data-checksums", "--locale=C.UTF-8", "--encoding=UTF8"]
    primary.run(15, "initdb", "-D", primary.data(15), *options, *primary.waldir)
    primary.start(15)
    primary.ask(f"CREATE TABLE numbers AS SELECT g AS id, md5(g::text) AS text FROM generate_series(1, {ROWS}) g")
    primary.ask('CREATE TABLE names (id text COLLATE "en-x-icu" PRIMARY KEY)')
    primary.ask(f"INSERT INTO names {NAMES}")
    primary.ask("CREATE UNLOGGED TABLE passing AS SELECT 1 AS id")
    for replica in found[1:]:
        source = ["-h", primary.directory, "-p", primary.port, "-U", USER, "--checkpoint=fast"]
        replica.run(15, "pg_basebackup", "-D", replica.data(15), *source, *replica.waldir)
        replica.follow(15, primary)
    primary.wait("count(*) = 2 FROM pg_stat_replication WHERE state = 'streaming'")
    yield found
    for member in found:
        for version in (15, 17):
            if (member.data(version) / "postmaster.pid").exists():
                member.run(version, "pg_ctl", "stop", "--mode=immediate", "-D", member.data(version))
    shutil.rmtree(directory)


def upgraded(members: list[Member]) -> dict[str, Any]:
    """Take a cluster through the stop; return what the plan said."""
    primary, *replicas = members
    plan = primary.step("plan", lead=True)
    assert plan["problems"] == []
    primary.step("prepare", lead=True, plan=plan["plan"])
    for replica in replicas:
        replica.step("prepare")
    position = primary.step("stop")["state"]["position"]
    assert primary.step("upgrade")["problem"] == ""
    for replica in replicas:
        replica.step("stop", position=position, wait_timeout=2)
        (replica.directory / "root/catalogs.tar.gz").write_bytes(
            (primary.directory / "root/catalogs.tar.gz").read_bytes()
        )
        replica.step("link")
    return plan["plan"]


def test_replicas_are_linked_from_their_own_files_and_stream(members: list[Member]) -> None:
    primary, replica, late = members
    # It receives nothing any more, so what comes now is missing there.
    late.stop(15)
    late.start(15)
    primary.wait("count(*) = 1 FROM pg_stat_replication")
    primary.ask("UPDATE numbers SET text = 'changed' WHERE id % 7 = 0")
    before = {table: primary.ask(DIGEST.format(table)) for table in ("numbers", "names")}
    plan = upgraded(members)
    assert [item["name"] for item in plan["moved"]] == ["public.names_pkey"]
    assert late.step("inspect")["state"]["late"] is True
    assert not late.data(17).exists()
    # The large table is one file with two names, on the replica as well.
    path = next(
        line
        for line in (replica.data(17) / "base").rglob("*")
        if line.stat().st_nlink > 1 and line.stat().st_size > 10**6
    )
    assert os.path.samefile(path, replica.data(15) / path.relative_to(replica.data(17)))
    primary.start(17)
    replica.follow(17, primary)
    primary.wait("count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'")
    primary.ask("UPDATE numbers SET text = 'rewritten' WHERE id % 11 = 0")
    primary.ask("REINDEX INDEX names_pkey")
    replica.wait(f"pg_last_wal_replay_lsn() >= '{primary.ask('SELECT pg_current_wal_lsn()')}'")
    for table in ("numbers", "names"):
        assert replica.ask(DIGEST.format(table)) == primary.ask(DIGEST.format(table))
    assert primary.ask(DIGEST.format("names")) == before["names"]
    assert replica.ask("SELECT count(*) FROM numbers WHERE text = 'rewritten'") == ROWS // 11
    assert primary.ask("SELECT id FROM passing") == 1


@pytest.mark.parametrize("members", [True], indirect=True, ids=["WAL elsewhere"])
def test_killed_upgrade_resumes_and_can_be_rolled_back(members: list[Member]) -> None:
    primary, replica, _other = members
    primary.ask("CREATE DATABASE closed ALLOW_CONNECTIONS false")
    primary.ask('CREATE TABLE ranges (id text COLLATE "en-x-icu") PARTITION BY RANGE (id)')
    problems = primary.step("plan", lead=True)["problems"]
    assert [text for text in problems if "closed do not allow connections" in text]
    assert [text for text in problems if "postgres: public.ranges are range-partitioned on text" in text]
    primary.ask("DROP DATABASE closed")
    primary.ask("DROP TABLE ranges")
    before = primary.ask(DIGEST.format("numbers"))
    plan = primary.step("plan", lead=True)["plan"]
    primary.step("prepare", lead=True, plan=plan)
    replica.step("prepare")
    position = primary.step("stop")["state"]["position"]
    killed = primary.begin("upgrade")
    # In the middle: the new cluster has got its first catalogs, the old control file may have lost its name.
    wait_for(lambda: any((primary.data(17) / "pg_upgrade_output.d").rglob("pg_upgrade_dump_*.log")))
    killed.kill()
    killed.wait()
    assert primary.step("upgrade")["problem"] == ""
    assert not primary.step("upgrade")["changed"]
    replica.step("stop", position=position)
    (replica.directory / "root/catalogs.tar.gz").write_bytes((primary.directory / "root/catalogs.tar.gz").read_bytes())
    assert replica.step("link")["state"]["late"] is False
    for member in (primary, replica):
        assert (member.data(17) / "pg_wal").resolve() == member.wal
    for member in (primary, replica):
        assert stages.has_rollback_data(member.step("inspect")["state"])
        member.step("back")
        member.step("forget")
        assert member.step("inspect")["state"] == {}
        assert not member.data(17).exists()
        assert (member.data(15) / "pg_wal").resolve() == member.wal
    primary.start(15)
    replica.follow(15, primary)
    primary.wait("count(*) > 0 FROM pg_stat_replication WHERE state = 'streaming'")
    assert primary.ask(DIGEST.format("numbers")) == replica.ask(DIGEST.format("numbers")) == before


def test_rehearsal_supports_an_external_configuration_file(members: list[Member]) -> None:
    primary = members[0]
    (primary.directory / "pg_hba.conf").write_text("local all all trust\n")
    settings = primary.directory / "postgresql.conf"
    settings.write_text(f"hba_file = '{primary.directory}/pg_hba.conf'\nssl = off\n")
    # Its own are not to be had on another host.
    (primary.data(15) / "postgresql.conf").write_text("ssl = on\nssl_cert_file = '/nowhere'\n")
    where = (USER, str(primary.directory), primary.port)
    old = PostgresServer(15, str(primary.data(15)), str(primary.programs[15]), *where, str(settings))
    new = PostgresServer(17, str(primary.directory / "new"), str(primary.programs[17]), *where)
    probe = {"database": "postgres", "query": f"SELECT count(*) = {ROWS} FROM numbers"}
    done = rehearse_upgrade(old, new, [probe], 2)
    assert done.index_count == 1
    assert done.downtime > done.pg_upgrade_seconds > 0


@pytest.mark.e2e_full
# The name of pg_restore would also match pg_upgrade's initial check of its version.
@pytest.mark.parametrize(
    ("step", "program"), [("stop", "checkpointer"), ("upgrade", "--exit-on-error")], ids=["stop", "upgrade"]
)
@pytest.mark.parametrize("is_stalled", [False, True], ids=["slow", "stalled"])
def test_step_times_out_only_without_progress(members: list[Member], step: str, program: str, is_stalled: bool) -> None:
    primary, timeout = members[0], 4
    primary.stop(15)
    primary.start(15, "shared_buffers=1GB", "bgwriter_lru_maxpages=0", "autovacuum=off")
    if step == "upgrade":
        primary.ask(
            "DO 'BEGIN FOR i IN 1..2500 LOOP EXECUTE format(''CREATE TABLE t%s (t text)'', i); COMMIT; END LOOP; END'"
        )
    primary.step("prepare", lead=True, plan=primary.step("plan", lead=True)["plan"])
    if step == "upgrade":
        primary.step("stop")
    else:
        # Each row takes a page, which the shutdown checkpoint must write.
        primary.ask("CREATE TABLE wide (t text) WITH (fillfactor = 10)")
        primary.ask("INSERT INTO wide SELECT repeat('x', 500) FROM generate_series(1, 120000)")
    select = functools.partial(find_processes, program, primary.directory)
    started = time.monotonic()
    if is_stalled:
        with slow_down(select, 0, 60):
            try:
                # A failure of pg_upgrade is a result, from which the playbook rolls back.
                problem = primary.step(step, stall_timeout=timeout)["problem"]
            except ModuleFailedError as error:
                problem = str(error)
        print(f"The step failed after {time.monotonic() - started:.0f} s: {problem}")
        assert "made no progress for 4 s" in problem
        assert ("step 'stop'" if step == "stop" else "stopped at: Restoring database schemas") in problem
        return
    with slow_down(select, 0.003, 11 * timeout, period=1):
        assert not primary.step(step, stall_timeout=timeout).get("problem")
    print(f"The step took {(seconds := time.monotonic() - started):.0f} s")
    assert seconds > 10 * timeout
