# SPDX-License-Identifier: Apache-2.0
"""A loopback deployment for driver tests and benchmarks: PostgreSQL, HAProxy, and PgBouncer configured from the role's templates.

All connections use TLS with certificates and passwords, as on managed hosts. Only the directories and ports differ.
"""

from __future__ import annotations

import contextlib
import csv
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import psycopg
from ansible_collections.holdfast.persistence.plugins.module_utils.haproxy.runtime import send_command
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.remote_pools import RemotePools
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import SqlClient
from support.plans import probe, render_into
from support.servers.ports import free_ports
from support.servers.postgresql import (
    USER,
    CertificateFiles,
    PostgresqlBinaries,
    PostgresqlCluster,
    PostgresqlServer,
    create_certificates,
    find_programs,
)
from support.servers.postgresql_releases import create_wrappers, unpack

ROOT = pathlib.Path(__file__).parents[2]
# Runs pgbouncer-supervisor from the checkout.
SUPERVISOR = (
    f"import runpy, sys; sys.exit(runpy.run_path('{ROOT}/roles/pgbouncer/files/pgbouncer_supervisor.py')['main']())"
)
# Application users. Each password equals the user name.
OWNER, OTHER = "app", "other"
DATABASE = "orderdb"
MAX_CONNECTIONS = 200
# As in the haproxy role, new connections wait for a primary. A server in maintenance mode does not count.
HAPROXY = """
global
    maxconn 4000
    stats socket {directory}/haproxy.sock level admin
    lua-load {hold}
defaults
    mode tcp
    timeout connect 1s
    timeout client 1h
    timeout server 1h
frontend read_write
    bind 127.0.0.1:{front}
    tcp-request inspect-delay 60s
    tcp-request content lua.hold members 50 single none
    default_backend members
backend members
    use-server %[var(txn.member)] if {{ var(txn.member) -m found }}
    server one 127.0.0.1:{server} check inter 200ms
    server other 127.0.0.1:{server} check inter 200ms disabled
"""


def wait_for(condition: Callable[[], bool], what: Callable[[], str], seconds: float = 120) -> None:
    """Wait until a condition is true. `what` returns its description for the timeout message."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"never: {what()}"
        time.sleep(0.05)


class PgBouncer:
    """A Debian release's PgBouncer, configured from the role's templates with the given variables.

    If they ask for several processes, `process` is the role's supervisor.
    """

    def __init__(self, tier: Deployment, suite: str, variables: dict[str, Any], settings: dict[str, str]) -> None:
        self._tier, self._count = tier, variables.get("pgbouncer_processes", 1)
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="pool-", dir=tier.directory))
        self._render(suite, variables, settings)
        for name in ("ca.crt", "both-ca.crt"):
            shutil.copy(tier.certificates.ca, self.directory / name)
        shutil.copy(tier.certificates.pem, self.directory / "pgbouncer.pem")
        (self.directory / "userlist.txt").write_text(
            '"pgbouncer" "pgbouncer"\n"pgbouncer_console" "pgbouncer_console"\n'
        )
        for path in (self.directory, *self.directory.iterdir()):
            shutil.chown(path, USER)
        self.process = self._start([unpack(suite, "pgbouncer") / "run/pgbouncer", self.directory / "pgbouncer.ini"])
        self._last_message = ""
        wait_for(self.is_responding, lambda: f"PgBouncer of {suite} answers: {self._last_message}")

    def _start(self, command: list[pathlib.Path]) -> subprocess.Popen[bytes]:
        with (self.directory / "log").open("w") as log:
            if self._count == 1:
                return subprocess.Popen(
                    command, stdout=log, stderr=log, user=USER if os.geteuid() == 0 else None, cwd="/"
                )
            # USER may be unable to read the checkout. PgBouncer therefore changes its user itself, and needs writable directories.
            variables = {"PGBOUNCER_PROCESSES": str(self._count), "PGBOUNCER_PORT": str(self.port)}
            return subprocess.Popen(
                [sys.executable, "-c", SUPERVISOR, *command], stdout=log, stderr=log, cwd="/", umask=0,
                env={**os.environ, **variables, "PYTHONPATH": str(ROOT / ".link")},
            )  # fmt: skip

    def _render(self, suite: str, variables: dict[str, Any], settings: dict[str, str]) -> None:
        ports = {
            f"cluster_port_haproxy_{name}": self._tier.front for name in ("read_write", "read_only", "synchronous")
        }
        given = {"patroni_databases": [{"name": DATABASE}], "pgbouncer_log_connections": False, **ports, **variables}
        host = {"inventory": ROOT / "inventories/lab", "cluster_probe": probe(suite), "cluster_tls_dir": self.directory}
        render_into(self.directory, ["pgbouncer/pgbouncer.ini", "pgbouncer/hba.conf"], "node1", **host, **given)
        path = self.directory / "pgbouncer.ini"
        text = path.read_text().replace("/etc/pgbouncer/", f"{self.directory}/")
        # Pick the port after the slow rendering step, or another instance could bind it first and receive our clients (so_reuseport).
        (self.port,) = free_ports(1)
        own = {"listen_port": self.port, "so_reuseport": 0, "unix_socket_dir": self.directory, **settings}
        if self._count > 1:
            own |= {"so_reuseport": 1, **({"user": USER} if os.geteuid() == 0 else {})}
        # Later settings override earlier ones.
        lines = [f"{key} = {value}" for key, value in own.items()]
        path.write_text("\n".join([text, *lines, ""]))

    def is_responding(self) -> bool:
        """Return whether every process responds on its console."""
        assert self.process.poll() is None, (self.directory / "log").read_text()
        try:
            self.console("SHOW VERSION")
        except psycopg.OperationalError as error:
            self._last_message = f"{error}, {(self.directory / 'log').read_text()[-1000:]}"
            return False
        return True

    def console(self, command: str) -> list[dict[str, Any]]:
        """Run an admin console command in one process after another, and return their rows."""
        return [row for directory in self.socket_directories for row in self.query_process(directory, command)]

    @property
    def socket_directories(self) -> list[pathlib.Path]:
        """The directory of each process's Unix socket."""
        return [self.directory, *(self.directory / f"process-{number}" for number in range(2, self._count + 1))]

    def list_process_ids(self) -> list[int]:
        """Return the PIDs of PgBouncer in the order of the socket directories."""
        main = self.process.pid
        pids = pathlib.Path(f"/proc/{main}/task/{main}/children").read_text().split() or [str(main)]
        files = {pathlib.Path(f"/proc/{pid}/cmdline").read_text().split("\0")[-2]: int(pid) for pid in pids}
        by_directory = {pathlib.Path(file).parent: pid for file, pid in files.items()}
        return [by_directory[directory] for directory in self.socket_directories]

    def query_process(self, directory: pathlib.Path, command: str) -> list[dict[str, Any]]:
        """Run an admin console command in the process whose socket is in a directory."""
        access = {**self._tier.access(self.port, "pgbouncer", "pgbouncer_console"), "host": str(directory)}
        with psycopg.connect(**access, autocommit=True, prepare_threshold=None) as connection:
            # The admin console supports only the simple query protocol.
            cursor = psycopg.ClientCursor(connection, row_factory=psycopg.rows.dict_row)
            cursor.execute(command.encode())
            return cursor.fetchall() if cursor.description else []

    @property
    def socket(self) -> str:
        """The Unix socket path, which gives USER access to the admin console."""
        return f"{self.directory}/.s.PGSQL.{self.port}"

    def close(self) -> None:
        """Kill PgBouncer."""
        # PgBouncer 1.18 has no handler for SIGQUIT, which the background jobs of a shell script ignore.
        self.process.send_signal(signal.SIGKILL if self._count == 1 else signal.SIGQUIT)
        self.process.wait(timeout=20)


class Deployment:
    """A context manager that runs PostgreSQL and HAProxy. Add PgBouncer instances with bouncer().

    release: the Debian suite and PostgreSQL major version. Defaults to the local installation.
    """

    def __init__(self, release: tuple[str, int] | None = None) -> None:
        self._release = release
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-drivers-", dir="/var/tmp"))
        self.directory.chmod(0o755)
        if os.geteuid() == 0:
            shutil.chown(self.directory, USER)
        self._stack = contextlib.ExitStack()

    def __enter__(self) -> Deployment:
        self._stack.callback(shutil.rmtree, self.directory)
        self.certificates: CertificateFiles = create_certificates(self.directory)
        self.certificates.pem.chmod(0o600)
        self.primary = self._start_postgresql()
        self._stack.callback(self._stop)
        (self.front,) = free_ports(1)
        path = self.directory / "haproxy.cfg"
        hold = ROOT / "roles/haproxy/files/hold.lua"
        path.write_text(HAPROXY.format(front=self.front, server=self.primary.port, directory=self.directory, hold=hold))
        # HAProxy server names: the current primary and the spare slot.
        self._servers = ("one", "other")
        self.haproxy = subprocess.Popen([unpack("trixie", "haproxy") / "run/haproxy", "-db", "-f", path])
        self._stack.callback(self.haproxy.wait)
        self._stack.callback(self.haproxy.terminate)
        return self

    def _stop(self) -> None:
        # The primary may have changed since this callback was registered.
        self.primary.stop()

    def __exit__(self, *_error: object) -> None:
        self._stack.close()

    def _start_postgresql(self) -> PostgresqlServer:
        programs = find_programs(pathlib.Path("/usr/lib/postgresql"))
        if self._release:
            programs = PostgresqlBinaries(
                create_wrappers(*self._release, self.directory), {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"}
            )
        directory = self.directory / "data"
        database = PostgresqlServer("primary", directory, free_ports(1)[0], programs)
        programs.run(
            "initdb", "-D", directory, "-U", "postgres", "--no-sync", "--auth-local=trust", "--auth-host=scram-sha-256"
        )
        for source, target in ((self.certificates.ca, "ca.crt"), (self.certificates.pem, "postgresql.pem")):
            shutil.copy(source, directory / target)
            if os.geteuid() == 0:
                shutil.chown(directory / target, USER)
        (directory / "pg_hba.conf").write_text(
            "local all all trust\nlocal replication all trust\nhostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-ca\n"
        )
        with (directory / "postgresql.conf").open("a") as stream:
            stream.write(
                f"port = {database.port}\nunix_socket_directories = '{directory}'\nlisten_addresses = '127.0.0.1'\n"
                f"fsync = off\nmax_connections = {MAX_CONNECTIONS}\nshared_buffers = 256MB\n"
                "ssl = on\nssl_ca_file = 'ca.crt'\nssl_cert_file = 'postgresql.pem'\nssl_key_file = 'postgresql.pem'\n"
            )
        database.start()
        for role in (OWNER, OTHER):
            database.query(f"CREATE ROLE {role} LOGIN PASSWORD '{role}'")
        database.query("CREATE ROLE pgbouncer LOGIN PASSWORD 'pgbouncer'")
        # On bookworm, PgBouncer runs auth_query in the client's target database, which is cloned from template1.
        for name in ("postgres", "template1"):
            database.query((ROOT / "roles/patroni/files/pgbouncer.sql").read_text(), name)
        database.query(f"CREATE DATABASE {DATABASE} OWNER {OWNER}")
        return database

    def start_pgbouncer(
        self, suite: str, variables: dict[str, Any], settings: dict[str, str] | None = None
    ) -> PgBouncer:
        """Start a Debian release's PgBouncer, which runs until the tier exits. `settings` override the file rendered from `variables`."""
        found = PgBouncer(self, suite, variables, settings or {})
        self._stack.callback(found.close)
        return found

    def add_standby(self) -> PostgresqlServer:
        """Add a synchronous standby and return it."""
        name = f"standby{self.primary.port}"
        found = PostgresqlCluster(self.directory, self.certificates, self.primary.programs, self.primary).add_replica(
            name
        )
        self.primary.query("ALTER SYSTEM SET synchronous_standby_names = '*'")
        self.primary.query("SELECT pg_reload_conf()")
        self.primary.wait("exists (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
        return found

    def open_pools(self, bouncer: PgBouncer) -> RemotePools:
        """Connect to a PgBouncer's console as the switchover does."""
        access = self.access(bouncer.port, "pgbouncer", "pgbouncer_console")
        return RemotePools({"here": SqlClient(access["host"], parameters=access, settings=None)})

    def switch_over(self, standby: PostgresqlServer, bouncer: PgBouncer) -> None:
        """Switch over to a standby while PgBouncer's pools are paused, as switchover.yml does."""
        pools = self.open_pools(bouncer)
        pools.pause(20)
        try:
            self._promote(standby, "fast")
        finally:
            pools.resume()

    def fail_over(self, standby: PostgresqlServer, bouncer: PgBouncer) -> None:
        """Isolate the primary under load, then promote a standby."""
        # Freeze PgBouncer so that all connections drop at once, as in a host failure. Otherwise, a login could use one about to close.
        pids = bouncer.list_process_ids()
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        try:
            self._send_haproxy_command(f"set server members/{self._servers[0]} state maint")
            self._send_haproxy_command(f"shutdown sessions server members/{self._servers[0]}")
            wait_for(lambda: not self._count_sessions(), lambda: "HAProxy has no session with the lost primary")
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
        self._promote(standby, "immediate")

    def _count_sessions(self) -> int:
        """Return how many sessions HAProxy has with the primary."""
        rows = csv.DictReader(send_command(f"{self.directory}/haproxy.sock", "show stat", 5).splitlines())
        return next(int(row["scur"]) for row in rows if row["svname"] == self._servers[0])

    def _promote(self, standby: PostgresqlServer, stop: str) -> None:
        old, new = self._servers
        self._send_haproxy_command(f"set server members/{old} state maint")
        self.primary.programs.run("pg_ctl", "stop", "-m", stop, "-D", self.primary.directory)
        standby.programs.run("pg_ctl", "promote", "-w", "-D", standby.directory)
        self.primary, self._servers = standby, (new, old)
        self._send_haproxy_command(f"set server members/{new} addr 127.0.0.1 port {standby.port}")
        self._send_haproxy_command(f"set server members/{new} state ready")

    def _send_haproxy_command(self, command: str) -> None:
        answer = send_command(f"{self.directory}/haproxy.sock", command, 5).strip()
        assert "rror" not in answer and "such" not in answer, f"{command}: {answer}"

    def access(self, port: int, database: str = DATABASE, user: str = OWNER) -> dict[str, Any]:
        """Return the libpq connection parameters."""
        return {
            "host": "127.0.0.1", "port": port, "dbname": database, "user": user, "password": user,
            "sslmode": "verify-full", "sslrootcert": str(self.certificates.ca), "sslcert": str(self.certificates.pem),
            "sslkey": str(self.certificates.pem),
        }  # fmt: skip

    def environment(self, port: int, database: str = DATABASE, user: str = OWNER) -> dict[str, str]:
        """Return the current environment with the connection parameters added as libpq variables."""
        names = {"dbname": "DATABASE"}
        given = {
            f"PG{names.get(key, key.upper())}": str(value) for key, value in self.access(port, database, user).items()
        }
        return {**os.environ, **given}

    def execute(self, statement: str, database: str = DATABASE) -> list[tuple[Any, ...]]:
        """Run SQL as the superuser through the socket; return the rows."""
        with psycopg.connect(
            host=str(self.primary.directory), port=self.primary.port, user="postgres", dbname=database, autocommit=True
        ) as connection:
            cursor = connection.execute(statement.encode())
            return cursor.fetchall() if cursor.description else []
