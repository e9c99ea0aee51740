# SPDX-License-Identifier: Apache-2.0
"""Real valkey-server processes on loopback, for tests: plain, or with TLS and ACL users."""

from __future__ import annotations

import datetime
import ipaddress
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from support.servers.ports import free_ports, is_free
from support.servers.postgresql_releases import unpack

SUITES = {"8.0": "bookworm-backports", "8.1": "trixie", "9.1": "forky"}
# Sources of an import.
REDIS_SUITES = {"redis-7.0": "bookworm", "redis-8.0": "trixie"}
PASSWORD = "correct-horse"


def wait_for(condition: Callable[[], bool], seconds: float = 60.0, pause: float = 0.05) -> None:
    """Return as soon as a condition holds; fail after so many seconds."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, "waited too long"
        time.sleep(pause)


def fetch_binaries(version: str) -> Path:
    """Return the directory containing a version's binaries, downloading them if necessary."""
    if version in REDIS_SUITES:
        return unpack(REDIS_SUITES[version], "redis-server") / "run"
    return unpack(SUITES[version], "valkey-server", "valkey-tools") / "run"


@dataclass(frozen=True)
class Certificates:
    """PEM files: the CA certificate, and a combined key and certificate shared by servers and clients."""

    ca: Path
    combined: Path


def create_certificates(directory: Path, name: str = "node") -> Certificates:
    """Create a CA and a certificate for 127.0.0.1 and localhost. `name` is the common name, which is omitted if empty."""
    now = datetime.datetime.now(datetime.UTC)

    def builder(name: str, issuer: str, key: Any) -> x509.CertificateBuilder:
        return (
            x509.CertificateBuilder()
            .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)] if name else []))
            .issuer_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, issuer)]))
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - datetime.timedelta(hours=1))
            .not_valid_after(now + datetime.timedelta(days=2))
        )

    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _key in range(2))
    ca_certificate = (
        builder("test CA", "test CA", ca_key)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(x509.KeyUsage(False, False, False, False, False, True, True, False, False), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(ca_key.public_key()), critical=False)
        .sign(ca_key, hashes.SHA256())
    )
    names = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
    usage = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    leaf = (
        builder(name, "test CA", key)
        .add_extension(x509.SubjectAlternativeName(names), critical=not name)
        .add_extension(x509.ExtendedKeyUsage(usage), critical=False)
        # Python 3.13 wants it.
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(ca_key.public_key()), critical=False)
        .sign(ca_key, hashes.SHA256())
    )
    encoded_key = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    files = Certificates(directory / "ca.crt", directory / "node.pem")
    directory.mkdir(parents=True, exist_ok=True)
    files.ca.write_bytes(ca_certificate.public_bytes(serialization.Encoding.PEM))
    files.combined.write_bytes(encoded_key + leaf.public_bytes(serialization.Encoding.PEM))
    files.combined.chmod(0o600)
    return files


@dataclass
class ValkeyServers:
    """A number of servers in cluster mode.

    secure: TLS on client port, bus and replication, a user `admin` with PASSWORD, the default user off.
    settings: further settings for all. databases: how many each has; more than one from Valkey 9.0 on only.
    """

    version: str
    number: int
    secure: bool = False
    settings: dict[str, str] = field(default_factory=dict)
    databases: int = 1

    def __enter__(self) -> ValkeyServers:
        self.programs = fetch_binaries(self.version)
        self.product = "redis" if self.version in REDIS_SUITES else "valkey"
        self.directory = Path(tempfile.mkdtemp(prefix="valkey-servers-"))
        self.certificates = create_certificates(self.directory / "tls") if self.secure else None
        (self.directory / "users.acl").write_text(f"user default off\nuser admin on >{PASSWORD} ~* &* +@all\n")
        self.ports = free_ports(self.number)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        try:
            for port in self.ports:
                self.start(port)
            for port in self.ports:
                self.wait(port)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_details: object) -> None:
        for process in self.processes.values():
            process.kill()
        for process in self.processes.values():
            process.wait()
        shutil.rmtree(self.directory)

    def start(self, port: int) -> None:
        """Start the server of a port, with the data that it had."""
        directory = self.directory / str(port)
        directory.mkdir(exist_ok=True)
        words = [f"{name} {value}" for name, value in {**self._build_settings(port), **self.settings}.items()]
        (directory / "valkey.conf").write_text("\n".join(words) + "\n")
        with (directory / "log").open("ab") as log:
            # The kernel ends a server whose test run was killed.
            command = ["setpriv", "--pdeathsig", "KILL", str(self.programs / f"{self.product}-server")]
            self.processes[port] = subprocess.Popen([*command, str(directory / "valkey.conf")], stdout=log, stderr=log)

    def kill(self, port: int) -> None:
        """Kill the server of a port."""
        self.processes[port].kill()
        self.processes[port].wait()

    def wait(self, port: int) -> None:
        """Wait until a server answers."""
        deadline = time.monotonic() + 60
        while is_free(port):
            if time.monotonic() > deadline or self.processes[port].poll() is not None:
                raise AssertionError((self.directory / str(port) / "log").read_text())
            time.sleep(0.01)
        who = "admin" if self.secure else "default"
        assert self.cli(port, "ACL", "WHOAMI") == who

    def socket(self, port: int) -> Path:
        """Path of the Unix socket of a server."""
        return self.directory / str(port) / "valkey.sock"

    def _build_settings(self, port: int) -> dict[str, str]:
        databases = {"cluster-databases": str(self.databases)} if self.databases > 1 else {}
        common = {
            **databases,
            "bind": "127.0.0.1",
            "dir": str(self.directory / str(port)),
            "unixsocket": str(self.socket(port)),
            "save": '""',
            "appendonly": "no",
            "cluster-enabled": "yes",
            "cluster-node-timeout": "5000",
            "maxmemory": "64mb",
            "repl-backlog-size": "1mb",
            "client-output-buffer-limit": "replica 64mb 32mb 60",
        }
        if self.certificates is None:
            return {**common, "port": str(port)}
        return {
            **common,
            "port": "0",
            "tls-port": str(port),
            "tls-cluster": "yes",
            "tls-replication": "yes",
            "tls-auth-clients": "yes",
            "tls-ca-cert-file": str(self.certificates.ca),
            "tls-cert-file": str(self.certificates.combined),
            "tls-key-file": str(self.certificates.combined),
            "aclfile": str(self.directory / "users.acl"),
            # The collection's programs read Valkey's names for these, which Redis does not know.
            "masteruser" if self.version in REDIS_SUITES else "primaryuser": "admin",
            "masterauth" if self.version in REDIS_SUITES else "primaryauth": PASSWORD,
        }

    @property
    def login(self) -> dict[str, Any]:
        """Connection options of the modules."""
        if self.certificates is None:
            return {}
        return {
            "tls": True,
            "username": "admin",
            "password": PASSWORD,
            "ca_cert": str(self.certificates.ca),
            "client_cert": str(self.certificates.combined),
        }

    def cli(self, port: int, *words: str, check: bool = True) -> str:
        """Run valkey-cli against a port (0: words name the server) and return its output."""
        command = [str(self.programs / f"{self.product}-cli"), "--no-auth-warning"]
        if self.certificates is not None:
            combined = str(self.certificates.combined)
            command += ["--tls", "--cacert", str(self.certificates.ca), "--cert", combined, "--key", combined]
            command += ["--user", "admin", "--pass", PASSWORD]
        command += ["-p", str(port)] if port else []
        found = subprocess.run(
            [*command, *words], capture_output=True, text=True, check=False, env=_build_environment(), timeout=600
        )
        if check and (found.returncode or found.stdout.startswith(("ERR", "NOAUTH", "WRONGPASS"))):
            raise AssertionError(f"{' '.join(words)}: {found.stdout}{found.stderr}")
        return found.stdout.strip()

    def all(self, *words: str) -> dict[int, str]:
        """Run one command on every server."""
        return {port: self.cli(port, *words) for port in self.ports}

    def check_cluster(self) -> str:
        """Let valkey-cli check the cluster; AssertionError with what it says when it finds a fault."""
        found = self.cli(0, "--cluster", "check", f"127.0.0.1:{self.ports[0]}", check=False)
        assert "[OK] All nodes agree about slots configuration." in found, found
        assert "[OK] All 16384 slots covered." in found, found
        assert "[ERR]" not in found, found
        assert "[WARNING]" not in found, found
        return found

    def nodes(self, hosts: int = 3, ports: Iterable[int] | None = None) -> list[dict[str, Any]]:
        """Return the option `nodes`, the servers dealt out to so many pretended hosts, a zone each."""
        return [
            {"address": "127.0.0.1", "port": port, "host": f"node{index % hosts + 1}", "zone": f"z{index % hosts + 1}"}
            for index, port in enumerate(self.ports if ports is None else ports)
        ]


def _build_environment() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if not name.startswith(("VALKEYCLI_", "REDISCLI_"))}
