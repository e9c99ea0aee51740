# SPDX-License-Identifier: Apache-2.0
"""A real PostgreSQL primary and its replica on loopback, TLS with client certificates, and a stand-in for Patroni."""

from __future__ import annotations

import contextlib
import datetime
import http.server
import importlib.util
import ipaddress
import json
import os
import pwd
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import SqlClient
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from support import ROOT
from support.servers.ports import free_ports
from support.servers.postgresql_releases import unpack

PASSWORD = "test-only"
# initdb and postgres refuse to run as root.
USER = "nobody" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name


@dataclass(frozen=True)
class PostgresqlBinaries:
    """Where PostgreSQL's programs are, and the environment that they need."""

    directory: Path
    environment: dict[str, str]

    def run(self, name: str, *arguments: object) -> None:
        """Run a program as USER; its output is part of the error."""
        command = [str(self.directory / name), *map(str, arguments)]
        user = USER if os.geteuid() == 0 else None
        # Output goes to a file: pg_ctl leaves a server behind that would hold a pipe open.
        with tempfile.TemporaryFile("w+") as output:
            done = subprocess.run(
                command, env=self.environment, user=user, cwd="/", stdout=output, stderr=output, check=False, timeout=90
            )
            output.seek(0)
            assert done.returncode == 0, f"{' '.join(command)}: {output.read()}"


def load_program(role: str, name: str) -> ModuleType:
    """Return a program that a role brings to hosts."""
    found = importlib.util.spec_from_file_location(name, ROOT / f"roles/{role}/files/{name}.py")
    assert found and found.loader
    module = importlib.util.module_from_spec(found)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "dont_write_bytecode", True)
        found.loader.exec_module(module)
    return module


def find_programs(installed: Path) -> PostgresqlBinaries:
    """Return the newest PostgreSQL that is installed, else one of this Debian release, unpacked by tools/fetch-servers."""
    directories = sorted(installed.glob("*/bin/initdb"), key=lambda path: float(path.parts[-3]))
    environment = {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"}
    if directories:
        return PostgresqlBinaries(directories[-1].parent, environment)
    release = dict(line.split("=", 1) for line in Path("/etc/os-release").read_text().splitlines() if "=" in line)
    unpacked = unpack(release["VERSION_CODENAME"].strip('"'), "postgresql")
    libraries = [str(path) for path in (unpacked / "usr/lib").glob("*-linux-gnu")]
    directory = next((unpacked / "usr/lib/postgresql").glob("*/bin"))
    return PostgresqlBinaries(directory, {**environment, "LD_LIBRARY_PATH": ":".join(libraries)})


@dataclass
class CertificateFiles:
    """A CA and one certificate for 127.0.0.1 that is server and client at once."""

    ca: Path
    pem: Path


def create_certificates(directory: Path) -> CertificateFiles:
    """Create a CA and a combined key and certificate file in `directory`."""
    now = datetime.datetime.now(datetime.UTC)

    def certificate(subject, key, issuer, signer, *extensions):
        builder = x509.CertificateBuilder().subject_name(name(subject)).issuer_name(name(issuer))
        builder = builder.public_key(key.public_key()).serial_number(x509.random_serial_number())
        builder = builder.not_valid_before(now - datetime.timedelta(hours=1))
        builder = builder.not_valid_after(now + datetime.timedelta(days=10))
        for extension in extensions:
            builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
        return builder.sign(signer, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)

    def name(text):
        return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])

    ca_key, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    ca, pem = directory / "ca.crt", directory / "postgresql.pem"
    ca.write_bytes(certificate("ca", ca_key, "ca", ca_key, x509.BasicConstraints(ca=True, path_length=0)))
    address = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    pem.write_bytes(private + certificate("postgresql", key, "ca", ca_key, address))
    pem.chmod(0o600)
    return CertificateFiles(ca, pem)


@dataclass
class PostgresqlServer:
    """One PostgreSQL server."""

    name: str
    directory: Path
    port: int
    programs: PostgresqlBinaries

    @property
    def client(self) -> SqlClient:
        """The superuser's client."""
        return SqlClient(str(self.directory), self.port)

    def start(self) -> None:
        """Start it and wait until it answers."""
        self.programs.run("pg_ctl", "start", "-w", "-D", self.directory, "-l", self.directory / "log")

    def stop(self) -> None:
        """Stop it at once."""
        self.programs.run("pg_ctl", "stop", "-m", "immediate", "-D", self.directory)

    def query(self, statement: str, database: str = "postgres"):
        """Return the first column of the first row, None where there are no rows."""
        with psycopg.connect(
            host=str(self.directory), port=self.port, user="postgres", dbname=database, autocommit=True
        ) as connection:
            cursor = connection.execute(statement)
            row = cursor.fetchone() if cursor.description else None
            return row[0] if row else None

    def wait(self, statement: str) -> None:
        """Wait until a condition is true, a minute at most."""
        deadline = time.monotonic() + 60
        while not self.query(f"SELECT {statement}"):
            assert time.monotonic() < deadline, f"{self.name}: never true: {statement}"
            time.sleep(0.05)

    def catch_up(self, primary: PostgresqlServer) -> None:
        """Wait until this replica has replayed what the primary has written so far."""
        self.wait(f"pg_last_wal_replay_lsn() >= '{primary.query('SELECT pg_current_wal_lsn()')}'")


@dataclass
class PostgresqlCluster:
    """A primary and its replicas."""

    directory: Path
    certificates: CertificateFiles
    programs: PostgresqlBinaries
    primary: PostgresqlServer

    def add_replica(self, name: str) -> PostgresqlServer:
        """Copy the primary and start the copy as a replica with a slot of its own."""
        replica = PostgresqlServer(name, self.directory / name, free_ports(1)[0], self.programs)
        self.primary.query(f"SELECT pg_create_physical_replication_slot('{name}', true)")
        self.programs.run(
            "pg_basebackup", "-D", replica.directory, "-R", "-X", "stream", "-S", name, "--checkpoint=fast", "--no-sync",
            "-d", f"host={self.primary.directory} port={self.primary.port} user=postgres application_name={name}",
        )  # fmt: skip
        configuration = replica.directory / "postgresql.auto.conf"
        with configuration.open("a") as stream:
            stream.write(f"port = {replica.port}\nunix_socket_directories = '{replica.directory}'\n")
        replica.start()
        self.primary.wait(
            f"exists (SELECT FROM pg_stat_replication WHERE application_name = '{name}' AND state = 'streaming')"
        )
        return replica


@contextlib.contextmanager
def run_fake_patroni(certificates: CertificateFiles, answers: dict[str, object]):
    """Answer as Patroni's REST API does, over mutual TLS; yields the URL. The answers are a dict by path that may change."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps(answers[self.path]).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_arguments):
            """Nothing is logged."""

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(certificates.ca))
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_cert_chain(certificates.pem)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield f"https://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
