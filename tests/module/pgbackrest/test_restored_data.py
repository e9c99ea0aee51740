# SPDX-License-Identifier: Apache-2.0
"""What the data directory of a clone or a restore contains before Patroni starts, with real PostgreSQL and pgBackRest."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import command_options
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.clone import CloneOptions
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.restore_state import parse_member_facts
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.restore_postgresql.planner import (
    plan_restore,
)
from support.servers.postgresql_releases import create_wrappers, unpack
from support.servers.run_module import ModuleFailedError, run_module

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="runs the servers as postgres")
MARKER, PASSPHRASE = "unmasked-value", "the passphrase of the source"
# Hashes do not compress, so the statistics of the notes are stored in a TOAST table and the marker stays searchable.
SOURCE = f"""
CREATE ROLE removed LOGIN PASSWORD 'old'; CREATE ROLE locked LOGIN PASSWORD 'old'; CREATE ROLE other LOGIN PASSWORD 'old';
CREATE ROLE shop; CREATE ROLE outsider;
CREATE DATABASE shop OWNER shop;
ALTER DATABASE shop SET client_min_messages = error;
\\connect shop
SET ROLE shop;
CREATE TABLE customers AS SELECT id, '{MARKER}' || id % 3 AS email, md5(id::text) || '{MARKER}' || md5((-id)::text) AS note
FROM generate_series(1, 300) id;
CREATE INDEX ON customers (lower(email));
CREATE STATISTICS both_columns (mcv) ON email, note FROM customers;
ALTER TABLE customers ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
RESET ROLE;
ANALYZE;
"""
AFTER_BACKUP = f"INSERT INTO customers VALUES (0, '{MARKER}', ''); ANALYZE customers"
PREPARED = "BEGIN; CREATE TABLE pending (); PREPARE TRANSACTION 'pending'"
MASK = f"""
DO $$ BEGIN UPDATE customers SET email = 'masked', note = NULL WHERE email LIKE '{MARKER}%'; END $$;
VACUUM FULL customers"""


@dataclass
class Site:
    """A repository with a backup of the source, and the programs that read it."""

    root: Path
    bin_dir: Path

    @property
    def repository(self) -> dict[str, Any]:
        return {"number": 1, "type": "disk", "path": str(self.root / "repository"), "passphrase": PASSPHRASE}

    def environment(self, data: str) -> dict[str, str]:
        paths = {"pg1_path": self.root / data, "pg1_socket_path": self.root, "lock_path": self.root / "lock"}
        return command_options.build_repository_env_vars([self.repository], compress_type="lz4", **paths)

    def run(self, *command: object, given: str = "") -> str:
        environment = {"PATH": f"{self.bin_dir}:{os.environ['PATH']}", **self.environment("source")}
        done = subprocess.run(
            list(map(str, command)), input=given, env=environment, user="postgres", cwd="/",
            capture_output=True, text=True, check=False, timeout=120,
        )  # fmt: skip
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.strip()

    def sql(self, text: str, database: str = "postgres") -> str:
        return self.run("psql", "-XAtq", "--set=ON_ERROR_STOP=1", f"--host={self.root}", database, given=text)

    @contextlib.contextmanager
    def running(self, data: str) -> Iterator[None]:
        archiving = f"--options=--archive_mode={data == 'source'}"
        self.run("pg_ctl", "start", "-D", self.root / data, "-l", self.root / f"{data}.log", archiving)
        try:
            yield
        finally:
            self.run("pg_ctl", "stop", "-D", self.root / data)

    @contextlib.contextmanager
    def hook(self, pattern: str, script: str) -> Iterator[None]:
        """Run a shell script before each pgBackRest command whose arguments match a pattern."""
        (self.root / "hook").write_text(f'case "$*" in {pattern}) {script};; esac\n')
        try:
            yield
        finally:
            (self.root / "hook").unlink()

    def restore(
        self,
        data: str,
        plan: dict[str, Any] | None = None,
        clone: CloneOptions | None = None,
        point: str = "",
        **settings: Any,
    ) -> None:
        """Run the steps that precede the start of Patroni. plan overrides a part of the plan, and point names a restore point."""
        settings |= {"name": "a", "version": "17", "bin_dir": str(self.bin_dir), "shared_buffers": "16MB"}
        settings |= {"data_dir": str(self.root / data), "state_dir": str(self.root / f"{data}-state")}
        options = {"settings": settings, **({"clone": json.dumps(asdict(clone))} if clone else {})}
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PATH", f"{self.bin_dir}:{os.environ['PATH']}")
            for name, value in ({} if clone else self.environment(data)).items():
                patch.setenv(name, value)
            host = run_module("_pgbackrest_restore", {**options, "step": "inspect"})["host"]
            request = {"type": "name" if point else "latest", "target": point}
            request |= clone.restore_request_fields if clone else {}
            state = asdict(plan_restore([parse_member_facts(host)], request, new_id="first").state)
            arguments = {"step": "plan", "hosts": [host], "restore": state}
            chosen = run_module("_pgbackrest_restore", options | arguments)
            assert "problem" not in chosen, chosen["problem"]
            state["plan"] = chosen["plan"] | (plan or {})
            run_module("_pgbackrest_restore", {**options, "step": ["begin", "restore", "verify"], "restore": state})


@contextlib.contextmanager
def create_site() -> Iterator[Site]:
    with tempfile.TemporaryDirectory(prefix="holdfast-clone-") as name:
        root = Path(name)
        shutil.chown(root, "postgres")
        root.chmod(0o755)
        site = Site(root, create_wrappers("trixie", 17, root))
        package = unpack("trixie", "pgbackrest")
        loader = min(path for path in package.rglob("ld-linux*.so.*") if path.is_file() and not path.is_symlink())
        wrapper = site.bin_dir / "pgbackrest"
        command = f'"{loader}" --library-path "{loader.parent}" --argv0 "{wrapper}" "{package}/usr/bin/pgbackrest"'
        hook = root / "hook"
        wrapper.write_text(f'#!/bin/sh\n[ ! -e {hook} ] || . {hook}\nexec {command} "$@"\n')
        wrapper.chmod(0o755)
        site.run("initdb", "--no-sync", "--data-checksums", "--locale=C.UTF-8", root / "source")
        with (root / "source/postgresql.conf").open("a") as stream:
            stream.write(
                f"listen_addresses = ''\nunix_socket_directories = '{root}'\nfsync = off\nmax_prepared_transactions = 1\n"
                "shared_preload_libraries = pg_stat_statements\nlogging_collector = on\nlog_statement = mod\n"
                "archive_mode = on\narchive_command = 'pgbackrest --stanza=source archive-push %p'\n"
            )
        with site.running("source"):
            site.sql(SOURCE)
            site.run("pgbackrest", "--stanza=source", "stanza-create")
            site.run("pgbackrest", "--stanza=source", "--start-fast", "--repo1-bundle", "backup")
            site.sql(f"{AFTER_BACKUP};\n{PREPARED}", "shop")
            site.run("pgbackrest", "--stanza=source", "check")
        yield site


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with create_site() as created:
        yield created


@pytest.fixture(scope="module")
def clone(site: Site) -> Path:
    """The data directory of a masked clone. Its clone_sql also saves the environments of all processes that it can read."""
    environments = f"cat /proc/$PPID/environ /proc/self/environ > {site.root}"
    queries = [MASK, f"COPY (SELECT) TO PROGRAM '{environments}/server; cat'", f"\\! {environments}/psql"]
    queries.append(f"\\! cat {site.root}/clone/*.conf {site.root}/clone/postmaster.opts > {site.root}/configuration")
    sql = [{"database": "shop", "query": query, "role": "" if query == MASK else "postgres"} for query in queries]
    return create_clone(site, "clone", sql)


def create_clone(site: Site, data: str, sql: list[dict[str, str]]) -> Path:
    options = CloneOptions("source", sql, str(site.root / "spool"), repository=site.repository)
    site.restore(data, clone=options, stanza="staging")
    return site.root / data


def find_marker(directory: Path) -> list[str]:
    files = (path for path in directory.rglob("*") if path.is_file())
    return [str(path.relative_to(directory)) for path in files if MARKER.encode() in path.read_bytes()]


def test_masked_values_are_in_no_file_of_the_clone(site: Site, clone: Path) -> None:
    """The clone's replicas, backups and archive are copies of these files, and of the WAL that is written from them."""
    assert {path.split("/")[0] for path in find_marker(site.root / "source")} >= {"base", "log", "pg_wal"}
    assert find_marker(clone) == []
    with site.running("clone"):
        assert site.sql("SELECT most_common_vals FROM pg_stats WHERE attname = 'email'", "shop") == "{masked}"
        assert site.sql("SELECT count(*) FROM customers", "shop") == "301"
        # The first change to a page copies all of it to the WAL.
        site.sql("ANALYZE", "shop")
    assert find_marker(clone) == []


@pytest.mark.usefixtures("clone")
@pytest.mark.parametrize(
    ("source", "expected"), [("server", "PATH="), ("psql", "PATH="), ("configuration", "archive-get")]
)
def test_clone_sql_cannot_read_the_credentials_of_the_source(site: Site, source: str, expected: str) -> None:
    text = (site.root / source).read_text()
    assert expected in text
    assert PASSPHRASE not in text


@pytest.mark.e2e_full
def test_clone_fails_if_vacuum_skips_a_table_in_a_database_that_hides_warnings(site: Site) -> None:
    with pytest.raises(Exception, match=r"clone_sql\[0\] failed.*vacuum"):
        create_clone(site, "skipped", [{"database": "shop", "query": "VACUUM FULL customers", "role": "outsider"}])


@pytest.mark.e2e_full
def test_restore_brings_back_no_revoked_login(site: Site) -> None:
    site.restore(
        "restored", {"retired_roles": ["removed", "pg_monitor"]}, stanza="source", locked_users=["locked", "unknown"]
    )
    with site.running("restored"):
        found = site.sql("SELECT rolname, rolcanlogin, rolpassword IS NULL FROM pg_authid WHERE oid > 16383 ORDER BY 1")
    assert found.split() == ["locked|f|f", "other|t|f", "outsider|f|t", "removed|f|t", "shop|f|t"]


def test_failed_fetch_is_retried(site: Site) -> None:
    once = f'mkdir {site.root}/failed-$(echo "$*" | md5sum | cut -c 1-8) 2> /dev/null && exit 103'
    with site.hook("*archive-get*", once):
        site.restore("retried", stanza="source")
    assert list(site.root.glob("failed-*"))
    with site.running("retried"):
        assert site.sql("SELECT count(*) FROM customers", "shop") == "301"


@pytest.mark.parametrize("is_clone", [False, True], ids=["restore", "clone"])
def test_stalled_replay_fails_and_says_where(site: Site, is_clone: bool) -> None:
    clone = CloneOptions("source", [], str(site.root / "spool"), repository=site.repository) if is_clone else None
    options: dict[str, Any] = {"clone": clone, "stanza": "staging" if is_clone else "source"}
    started = site.root / f"started-{is_clone}"
    with site.hook("*archive-get*", f"touch {started}; exec sleep 100"), pytest.raises(ModuleFailedError) as failure:
        site.restore(f"stalled-{is_clone}", timeout=8, **options)
    print(f"The replay failed after {time.time() - started.stat().st_mtime:.0f} s")
    assert "The restore made no progress for 8 s. It stopped at: Replaying WAL" in str(failure.value)
    site.restore(f"stalled-{is_clone}", **options)


@pytest.mark.e2e_full
def test_slow_replay_of_a_clone_outlasts_the_timeout(site: Site) -> None:
    with site.running("source"):
        site.sql("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal();" * 50)
        site.run("pgbackrest", "--stanza=source", "check")
    clone, started = CloneOptions("source", [], str(site.root / "spool"), repository=site.repository), time.monotonic()
    # A distant repository with nearly empty segments leaves every process idle most of the time.
    with site.hook("*archive-get*", "sleep 1"):
        site.restore("slow", clone=clone, stanza="staging", timeout=5)
    print(f"The clone took {(seconds := time.monotonic() - started):.0f} s")
    assert seconds > 50


def test_interrupted_copy_keeps_the_files_that_are_complete(site: Site) -> None:
    data = site.root / "resumed"
    # The command leaves what a kill shortly before its end would leave.
    partial = f'mv {site.root}/hook {site.root}/off; "$0" "$@"; mv {site.root}/off {site.root}/hook; rm {data}/global/pg_control'
    with site.hook("*\\ restore", f"{partial}; : > {data}/base/1/1259; exit 1"), pytest.raises(ModuleFailedError):
        site.restore("resumed", stanza="source")
    # A file that is deleted and copied again would no longer be this one.
    os.link(data / "base/1/1249", site.root / "kept")
    site.restore("resumed", stanza="source")
    assert (data / "base/1/1249").samefile(site.root / "kept")
    with site.running("resumed"):
        assert site.sql("SELECT count(*) > 0 FROM pg_class", "template1") == "t"


def test_prepared_transaction_in_the_segment_of_a_later_failover_is_restored() -> None:
    with create_site() as site:
        with site.running("source"):
            site.sql(f"ROLLBACK PREPARED 'pending';\n{PREPARED}; SELECT pg_create_restore_point('open')", "shop")
            site.sql("COMMIT PREPARED 'pending'", "shop")
            # A clean shutdown would end the segment.
            (site.root / "source/standby.signal").touch()
            site.run(
                "pg_ctl", "restart", "--mode=immediate", "-D", site.root / "source", "-l", site.root / "source.log"
            )
            site.sql("SELECT pg_promote()")
            site.run("pgbackrest", "--stanza=source", "check")
        site.restore("restored", point="open", stanza="source")
        wal = site.root / "restored/pg_wal"
        # PostgreSQL would recycle two links to one file as two segments, and must not archive a segment that it did not write.
        assert {path.stat().st_nlink for path in wal.glob("0*")} == {1}
        with site.running("restored"):
            assert site.sql("SELECT gid FROM pg_prepared_xacts") == "pending"
            site.sql("COMMIT PREPARED 'pending'; SELECT count(*) FROM pending", "shop")
        assert list(wal.glob("archive_status/00000001*.ready")) == []

        options = CloneOptions("source", [], str(site.root / "spool"), repository=site.repository)
        site.restore("clone", clone=options, point="open", stanza="staging")
        with site.running("clone"):
            assert site.sql("SELECT to_regclass('pending') IS NULL", "shop") == "t"
