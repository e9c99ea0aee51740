# SPDX-License-Identifier: Apache-2.0
"""A primary and a replica on sockets, with a real pgBackRest repository and the configuration of a backup host."""

from __future__ import annotations

import contextlib
import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import temporary_instance
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import context as contexts

from support import ROOT
from support.servers import postgresql_releases
from support.servers.postgresql import USER, PostgresqlBinaries, PostgresqlServer, create_certificates, run_fake_patroni

STANZA, PORT = "lab", 5432
SETTINGS = """
listen_addresses = ''
fsync = off
wal_log_hints = on
wal_compression = lz4
wal_keep_size = 256MB
max_prepared_transactions = 4
allow_in_place_tablespaces = on
archive_mode = on
archive_command = 'test ! -e {directory}/outage && pgbackrest --stanza=lab --pg1-path="$PWD" archive-push %p'
"""
REPOSITORY = """[global]
lock-path={directory}/lock
log-level-file=off
start-fast=y
compress-type=zst
expire-auto=n
repo1-bundle=y
repo1-cipher-type=aes-256-cbc
repo1-cipher-pass=the-passphrase-of-a-test
repo1-retention-full=30
repo1-retention-full-type=time
{storage}
[lab]
pg1-path={primary}
pg1-socket-path={primary}
pg1-user=postgres
"""


class ArchivedCluster:
    """The servers, and the `context` of the backup host. storage has the repository's options, by default for a directory."""

    def __init__(self, directory: Path, programs: PostgresqlBinaries, storage: Sequence[str]) -> None:
        self.directory, self.programs = directory, programs
        self._storage = storage or [f"repo1-path={directory}/repository"]
        self.primary = PostgresqlServer("node1", directory / "node1", PORT, programs)
        self.replicas: list[PostgresqlServer] = []
        self.patroni: dict[str, Any] = {}
        self.timeline = 1
        self.context = contexts.BackupContext({})

    def start(self) -> None:
        """Create the primary and the stanza."""
        self.programs.run("initdb", "--no-sync", "--data-checksums", "-U", "postgres", "-D", self.primary.directory)
        self._start_server(self.primary, SETTINGS.format(directory=self.directory))
        self.primary.query(
            "CREATE ROLE dumper LOGIN BYPASSRLS; CREATE ROLE restorer LOGIN SUPERUSER; CREATE ROLE app LOGIN"
        )
        self.primary.query((ROOT / "roles/patroni/files/dumper.sql").read_text())
        self._publish_topology()
        self.run_pgbackrest("stanza-create")

    def add_replica(self) -> None:
        """Start a streaming replica."""
        name = f"node{self.timeline + 1}"
        replica = PostgresqlServer(name, self.directory / name, PORT, self.programs)
        source = f"--dbname=host={self.primary.directory} user=postgres"
        self.programs.run("pg_basebackup", "-D", replica.directory, "-R", "--checkpoint=fast", "--no-sync", source)
        self._start_server(replica, "")
        self.replicas.append(replica)
        self._publish_topology()

    def fail_over(self) -> None:
        """Kill the primary and promote the replica. As with Patroni, the old primary's last segments reach the archive."""
        self.replicas[0].catch_up(self.primary)
        self.primary.wait("NOT EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready')")
        self.primary.stop()
        self.primary, self.timeline = self.replicas.pop(), self.timeline + 1
        self._publish_topology()
        self.primary.query("SELECT pg_promote()")

    def connect(self, database: str, user: str = "app") -> psycopg.Connection[Any]:
        """Connect to the primary in autocommit mode."""
        return psycopg.connect(host=str(self.primary.directory), user=user, dbname=database, autocommit=True)

    def run_script(self, script: str, database: str) -> None:
        """Run a script with psql as the application."""
        command = [f"{self.programs.directory}/psql", "-qX", "--set=ON_ERROR_STOP=1", f"-h{self.primary.directory}"]
        done = subprocess.run(
            [*command, "-U", "app", database], input=script, text=True, capture_output=True, check=False
        )
        assert done.returncode == 0, f"{done.stderr}\n{script}"

    def run_pgbackrest(self, *arguments: str) -> str:
        """Run pgBackRest for the stanza, and return its output."""
        command = ["pgbackrest", f"--stanza={STANZA}", *arguments]
        user = USER if os.geteuid() == 0 else None
        done = subprocess.run(command, user=user, cwd="/", capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def _start_server(self, server: PostgresqlServer, settings: str) -> None:
        with (server.directory / "postgresql.conf").open("a") as file:
            file.write(f"{settings}\nunix_socket_directories = '{server.directory}'\n")
        # A base backup includes the lock file of the primary's socket.
        (server.directory / f".s.PGSQL.{PORT}.lock").unlink(missing_ok=True)
        server.start()

    def _publish_topology(self) -> None:
        roles = [(self.primary, "leader", "running"), *((replica, "replica", "streaming") for replica in self.replicas)]
        members = [
            {
                "name": server.name,
                "role": role,
                "state": state,
                "host": str(server.directory),
                "timeline": self.timeline,
            }
            for server, role, state in roles
        ]
        self.patroni["/cluster"] = {"members": members}
        text = REPOSITORY.format(
            directory=self.directory, primary=self.primary.directory, storage="\n".join(self._storage)
        )
        (self.directory / "pgbackrest.conf").write_text(text)


@contextlib.contextmanager
def run_archived_cluster(version: int = 17, storage: Sequence[str] = ()) -> Iterator[ArchivedCluster]:
    """Yield a cluster without a backup. In the block, the collection takes the test's user for `postgres`."""
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-archive-")))
        directory.chmod(0o755)
        shutil.chown(directory, USER)
        suite = {15: "bookworm", 17: "trixie", 18: "forky"}[version]
        bin_dir = postgresql_releases.create_wrappers(suite, version, directory)
        (directory / "bin").mkdir()
        (directory / "bin/pgbackrest").symlink_to(postgresql_releases.unpack("trixie", "pgbackrest") / "run/pgbackrest")
        patch, find_user = stack.enter_context(pytest.MonkeyPatch.context()), pwd.getpwnam
        patch.setattr(pwd, "getpwnam", lambda name: find_user(USER if name == "postgres" else name))
        patch.setattr(contexts, "LOCKS", str(directory / "locks"))
        patch.setattr(temporary_instance, "PGBACKREST_CONFIG", str(directory / "pgbackrest.conf"))
        patch.setenv("PGBACKREST_CONFIG", str(directory / "pgbackrest.conf"))
        patch.setenv("PATH", f"{directory}/bin:{os.environ['PATH']}")
        environment = {name: os.environ[name] for name in ("PATH", "PGBACKREST_CONFIG")} | {"LC_ALL": "C.UTF-8"}
        cluster = ArchivedCluster(directory, PostgresqlBinaries(bin_dir, environment), storage)
        certificates = create_certificates(directory)
        tls = {"ca_cert": str(certificates.ca), "client_cert": str(certificates.pem)}
        repository = {"number": 1, "name": "main", "own": True, "local": not storage, "path": f"{directory}/repository"}
        (directory / "backup").mkdir()
        cluster.context = contexts.BackupContext(
            {
                "cluster": STANZA,
                "backup_dir": str(directory / "backup"),
                "state_dir": str(directory / "state"),
                "patroni": {"urls": [stack.enter_context(run_fake_patroni(certificates, cluster.patroni))], **tls},
                "postgresql": {"bin_dir": str(bin_dir), "port": PORT, "user": "dumper", "password": "", **tls},
                "pgbackrest": {"stanza": STANZA, "repositories": [repository]},
            }
        )
        try:
            cluster.start()
            yield cluster
        finally:
            for server in (cluster.primary, *cluster.replicas):
                if (server.directory / "postmaster.pid").exists():
                    server.stop()
