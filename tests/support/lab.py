# SPDX-License-Identifier: Apache-2.0
"""A running lab as tests use it: its hosts, its secrets, and ways to run playbooks and SQL."""

from __future__ import annotations

import contextlib
import csv
import functools
import json
import os
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, TypeVar

import psycopg
import valkey
from ansible.parsing.vault import AnsibleVaultError
from testinfra.backend import get_backend
from testinfra.host import Host

from support import INVENTORY, NEWEST_PSQL, TLS, playbook, secret_store
from support.faults.targets import FaultTargets
from support.playbook import InterruptedRun, PlaybookRun

Value = TypeVar("Value")

# Ansible evaluates these, so tests see the same values as the playbooks.
INVENTORY_VALUES = {
    "lab": "{{ lab_name }}",
    "container": "{{ lab_container }}",
    "address": "{{ cluster_address }}",
    "vip": "{{ cluster_vip | default('') }}",
    "cluster": "{{ cluster_name }}",
    "secrets": "{{ cluster_secrets_dir }}",
    "directory": "{{ lab_dir }}",
    "suite": "{{ lab_suite }}",
    "backup": "{{ 'backup' in group_names and 'postgresql' not in group_names }}",
    "monitored": "{{ 'monitoring' in groups }}",
}
PSQL = f'exec {NEWEST_PSQL} -XAtq -v ON_ERROR_STOP=1 -U postgres "$@"'
# patronictl takes several times as long to start, and most SQL statements of a test look up the leader first.
CLUSTER = f"""
import http.client, ssl, sys
context = ssl.create_default_context(cafile="{TLS}/ca.crt")
context.load_cert_chain("{TLS}/postgresql.pem")
connection = http.client.HTTPSConnection("127.0.0.1", 8008, timeout=2, context=context)
connection.request("GET", "/cluster")
answer = connection.getresponse()
print(answer.read().decode())
sys.exit(answer.status != 200)
"""


@dataclass(frozen=True)
class Lab:
    """One inventory's view of a lab.

    name is the prefix of the containers and cluster is cluster_name. hosts and addresses leave out a dedicated backup host,
    all_hosts covers every host. directory holds connection.env and the secrets.
    """

    name: str
    inventories: tuple[Path, ...]
    cluster: str
    suite: str
    vip: str
    addresses: dict[str, str]
    all_hosts: dict[str, Host]
    directory: Path
    secrets: Path
    monitored: bool

    @classmethod
    def load(cls, inventories: Sequence[Path] = (INVENTORY,)) -> Lab:
        """Read inventories for the lab that HOLDFAST_LAB names. The hosts need not exist yet."""
        with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
            task = {"ansible.builtin.debug": {"msg": INVENTORY_VALUES}}
            json.dump([{"hosts": "all", "gather_facts": False, "tasks": [task]}], file)
            file.flush()
            done = playbook.run(
                playbook.build_command(inventories, file.name, (), {}), {**os.environ, **playbook.SETTINGS}
            )
        assert done.returncode == 0, done.failures
        values = dict(sorted((host, result["msg"]) for host, _task, result in done.results))
        first = next(iter(values.values()))
        return cls(
            name=first["lab"],
            inventories=tuple(inventories),
            cluster=first["cluster"],
            suite=first["suite"],
            vip=first["vip"],
            addresses={host: value["address"] for host, value in values.items() if not value["backup"]},
            all_hosts={host: _open_shell(value["container"]) for host, value in values.items()},
            directory=Path(first["directory"]),
            secrets=Path(first["secrets"]),
            monitored=first["monitored"],
        )

    def including(self, *inventories: Path) -> Lab:
        """Return the same lab with more inventory sources, such as one that adds a host."""
        return Lab.load((*self.inventories, *inventories))

    @property
    def hosts(self) -> dict[str, Host]:
        """A shell on each host outside the backup group."""
        return {name: self.all_hosts[name] for name in self.addresses}

    @property
    def backup(self) -> Host:
        """A shell on the backup host."""
        (host,) = (host for name, host in self.all_hosts.items() if name not in self.addresses)
        return host

    def has(self, package: str, version: str) -> bool:
        """Return whether the first host has at least this version of a package."""
        host = next(iter(self.hosts.values()))
        return bool(host.run("dpkg --compare-versions %s ge %s", host.package(package).version, version).rc == 0)

    def haproxy_page(self, host: str, path: str) -> str:
        """Return a page from the statistics port of a host's HAProxy."""
        context = ssl.create_default_context(cafile=str(self.certificate_authority))
        context.load_cert_chain(*self.client_certificate)
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        with opener.open(f"https://{self.addresses[host]}:7000/{path}", timeout=30) as response:
            return str(response.read().decode())

    def haproxy_statistics(self, host: str) -> list[dict[str, str]]:
        """Return the rows of HAProxy's `show stat`: one for each frontend, backend and server."""
        return list(csv.DictReader(self.haproxy_page(host, ";csv").removeprefix("# ").splitlines()))

    def fault_targets(self) -> FaultTargets:
        """Return the lab as tests/support/faults needs it to inject faults. All hosts must be running."""
        return FaultTargets(self.name, self.directory)

    # Playbooks

    def play(
        self,
        name: str | Path,
        /,
        *arguments: str | Path,
        expect: Literal["success", "failure", "any"] = "success",
        environment: Mapping[str, str] | None = None,
        **variables: Any,
    ) -> PlaybookRun:
        """Run a playbook, given by name (`site`) or path, with command-line arguments and extra variables.

        Raises AssertionError if the exit status is not the expected one.
        """
        words = playbook.build_command(self.inventories, name, arguments, variables)
        done = playbook.run(words, {**os.environ, **playbook.SETTINGS, **(environment or {})})
        # Clients that read connection.env need the current certificates.
        if (self.directory / "exported").exists():
            # A test may have changed the passphrase.
            with contextlib.suppress(AnsibleVaultError):
                secret_store.export(self.directory / "secrets", self.directory / "exported")
        assert expect != "success" or done.returncode == 0, f"{name} failed:\n{done.failures}"
        assert expect != "failure" or done.returncode != 0, f"{name} succeeded, but should have failed"
        return done

    def interrupt(
        self, seconds: float, name: str | Path, /, *arguments: str | Path, after: str = "", **variables: Any
    ) -> InterruptedRun:
        """Start a playbook and kill it that many seconds after it starts, or after the play or task named `after` starts.

        Raises AssertionError if the playbook fails before it is killed, or never reaches `after`.
        """
        words = playbook.build_command(self.inventories, name, arguments, variables)
        return playbook.interrupt(words, {**os.environ, **playbook.SETTINGS}, seconds, after)

    # PostgreSQL

    def sql(self, text: str, database: str = "postgres", *, host: str = "") -> str:
        """Run a psql script as the superuser on the primary, or on the given host, and return its unaligned output.

        Each statement commits separately unless the script opens a transaction. Raises AssertionError at the first error.
        """
        container = f"{self.name}-{host or self.leader()}"
        words = ["docker", "exec", "--interactive", container, "sh", "-c", PSQL, "psql", "--dbname", database]
        done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=playbook.TIMEOUT, check=False)
        assert done.returncode == 0, f"{container}: {text[:200]}: {done.stderr}"
        return done.stdout.rstrip("\n")

    def members(self) -> list[dict[str, Any]]:
        """Return the output of `patronictl list` on the first host."""
        host = next(iter(self.hosts.values()))
        members: list[dict[str, Any]] = json.loads(
            host.check_output("patronictl -c /etc/patroni/config.yml list --format json")
        )
        return members

    def leader(self) -> str:
        """Return the host of Patroni's leader."""
        answer = next(iter(self.hosts.values())).run("python3 -IS -c %s", CLUSTER)
        if answer.rc == 0:
            leaders = [member["name"] for member in json.loads(answer.stdout)["members"] if member["role"] == "leader"]
        else:
            # Patroni may be stopped on that host, and patronictl reads etcd directly.
            leaders = [member["Member"] for member in self.members() if member["Role"] == "Leader"]
        assert len(leaders) == 1, leaders
        return str(leaders[0])

    def wait_for_replicas(self, seconds: float = 120) -> int:
        """Wait until every host is a member, and all replicas stream on the leader's timeline. Returns the timeline."""

        def streaming(members: list[dict[str, Any]]) -> bool:
            states = sorted(member["State"] for member in members)
            expected = ["running", *["streaming"] * (len(self.hosts) - 1)]
            return states == expected and len({member["TL"] for member in members}) == 1

        members = eventually(self.members, streaming, seconds)
        assert streaming(members), members
        return int(members[0]["TL"])

    def connect(
        self, address: str = "", port: int = 6432, database: str = "orderdb", **options: Any
    ) -> psycopg.Connection[Any]:
        """Connect as the application does, by default through PgBouncer at the virtual IP. Options override libpq parameters."""
        certificate, key = self.client_certificate
        environment = self.environment
        settings: dict[str, Any] = {
            "host": address or self.vip,
            "port": port,
            "dbname": database,
            "user": environment["PGUSER"],
            "password": environment["PGPASSWORD"],
            "sslmode": "verify-full",
            "sslrootcert": str(self.certificate_authority),
            "sslcert": str(certificate),
            "sslkey": str(key),
            # Balancers hold a new connection while there is no primary.
            "connect_timeout": 60,
            "autocommit": True,
        }
        return psycopg.connect(**{**settings, **options})

    # etcd

    def etcd_members(self) -> dict[str, bool]:
        """Return the members that etcdctl lists on the first host, and whether each one votes."""
        certificate = f"{TLS}/etcd.pem"
        output = next(iter(self.hosts.values())).check_output(
            f"etcdctl --cacert={TLS}/ca.crt --cert={certificate} --key={certificate} --endpoints=https://127.0.0.1:2379"
            " --user=root:%s --write-out=json member list",
            self.secret("etcd_root"),
        )
        return {member["name"]: not member.get("isLearner", False) for member in json.loads(output)["members"]}

    # Secrets

    @property
    def environment(self) -> dict[str, str]:
        """The variables that a shell has after it reads the current connection.env."""
        return dict(_read_shell_variables((self.directory / "connection.env").read_text(encoding="utf-8")))

    @property
    def exported(self) -> Path:
        """A directory with the decrypted files of the secret store. For the lab's own cluster, connection.env refers to it."""
        name = "exported" if self.secrets.name == "secrets" else f"{self.secrets.name}-exported"
        return secret_store.export(self.secrets, self.secrets.with_name(name))

    def secret(self, name: str) -> str:
        """Return a generated secret."""
        return (self.exported / name).read_text(encoding="utf-8").strip()

    @property
    def certificate_authority(self) -> Path:
        """The certificate of the internal CA."""
        return self.exported / "tls/ca.crt"

    @property
    def client_certificate(self) -> tuple[Path, Path]:
        """The certificate and private key of the lab's application."""
        directory = self.exported / "tls/clients"
        return directory / "orderapp.crt", directory / "orderapp.key"

    # Valkey

    def valkey_options(self, user: str, password: str) -> dict[str, Any]:
        """Return the options of a Valkey client that logs in with a password and verifies the server."""
        return {
            "username": user,
            "password": password,
            "ssl": True,
            "ssl_ca_certs": str(self.certificate_authority),
            "socket_timeout": 10,
            "decode_responses": True,
        }

    @property
    def valkey_login(self) -> dict[str, str]:
        """The application's Valkey credentials, in the form that valkey_load takes."""
        return {
            "host": self.addresses["node1"],
            "ca_cert": str(self.certificate_authority),
            "username": "orderapp",
            "password": self.secret("valkey_user_orderapp"),
        }

    def valkey_admin(self, host: str, port: int) -> valkey.Valkey:
        """Connect to one Valkey instance as its administrator."""
        options = self.valkey_options("admin", self.secret("valkey_admin"))
        return valkey.Valkey(host=self.addresses[host], port=port, **options)


def _open_shell(container: str) -> Host:
    # testinfra.get_host would cache facts about a container that a snapshot has since replaced.
    backend = get_backend(f"docker://{container}")
    host = Host(backend)
    backend.set_host(host)
    return host


@functools.cache
def _read_shell_variables(script: str) -> dict[str, str]:
    shell = subprocess.run(
        ["bash", "-euc", "set -a; . /dev/stdin; exec env --null"],
        input=script,
        env={"PATH": os.environ["PATH"]},
        capture_output=True,
        text=True,
        check=True,
    )
    pairs = (pair.partition("=") for pair in shell.stdout.split("\0") if pair)
    return {name: value for name, _equals, value in pairs if name.startswith(("PG", "VALKEY", "PROMETHEUS"))}


def parse_segment_number(name: str) -> int:
    """Return the sequence number of a 16 MiB WAL segment, whatever its timeline."""
    return int(name[8:16], 16) * 256 + int(name[16:24], 16)


def eventually(read: Callable[[], Value], accept: Callable[[Value], bool], seconds: float = 60) -> Value:
    """Read until the value is accepted or the time is up, and return the last value for the test to assert on.

    The cluster repairs most faults within 35 s: leases last 20 s, and timers run every 15 to 35 s. The rest allows for load.
    """
    deadline = time.monotonic() + seconds
    while not accept(value := read()) and time.monotonic() < deadline:
        time.sleep(0.5)
    return value
