# SPDX-License-Identifier: Apache-2.0
"""Patroni, PostgreSQL and a writing client, simulated on real directories, for the upgrade simulator.

A data directory has a control file, a WAL directory and one table file. That file holds only an index into `tables`, so hard links
share their rows as they do after `pg_upgrade --link`.
"""

from __future__ import annotations

import json
import os
import shutil
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError

HOSTS = ("db1", "db2", "db3")
OLD, NEW = 15, 17
PORT = 5432
CONTROL, TABLE, SEGMENT = "global/pg_control", "base/1/16384", "000000010000000000000001"


@dataclass
class Table:
    """The rows of a table file, and the newest version that has written to it."""

    rows: set[int]
    version: int


@dataclass
class Server:
    """A running PostgreSQL server."""

    host: str
    version: int
    port: int
    system: str
    table: Table
    is_primary: bool
    admits_clients: bool = False


@dataclass
class Etcd:
    """Patroni's keys."""

    keys: dict[str, str] = field(default_factory=dict)

    def get(self, name: str) -> Any:
        """Return an entry, or None."""
        return SimpleNamespace(value=self.keys[name]) if name in self.keys else None

    def put(self, name: str, value: str) -> None:
        """Write a key."""
        self.keys[name] = value

    def delete(self, name: str) -> None:
        """Delete a key."""
        self.keys.pop(name, None)


class Storage:
    """The files of all hosts, and the servers that run on them."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.tables: list[Table] = []
        self.servers: dict[tuple[str, int], Server] = {}

    def data(self, host: str, version: int) -> Path:
        """Return a data directory."""
        return self.root / host / str(version) / "lab"

    def create(self, host: str, version: int, system: str = "", rows: set[int] | None = None) -> None:
        """Create a data directory, by default that of a new, empty cluster."""
        data = self.data(host, version)
        if data.exists():
            raise OperationError(f"{data} already exists")
        for name in ("global", "base/1", "pg_wal", "pg_replslot"):
            (data / name).mkdir(parents=True)
        (data / "pg_wal" / SEGMENT).write_text(str(version))
        (data / TABLE).write_text(f"{len(self.tables):08}")
        self.tables.append(Table(set(rows or ()), version))
        (data / CONTROL).write_text(json.dumps({"system": system or f"new{len(self.tables)}", "position": 0}))

    def move_wal(self, host: str, version: int) -> None:
        """Move a new data directory's WAL to the host's separate WAL directory."""
        link, directory = self.data(host, version) / "pg_wal", self.root / host / "wal"
        assert not directory.exists(), f"{host}: the WAL directory belongs to other data"
        shutil.move(link, directory)
        link.symlink_to(directory)

    def control(self, host: str, version: int) -> dict[str, Any]:
        """Return the control file's content. Raises OperationError."""
        path = self.data(host, version) / CONTROL
        if not path.exists():
            raise OperationError(f"could not open {path}")
        return dict(json.loads(path.read_text()))

    def start(self, host: str, version: int, port: int, *, is_primary: bool) -> Server:
        """Start a server, and assert that its files are usable. Raises OperationError."""
        data, system = self.data(host, version), self.control(host, version)["system"]
        table = self.tables[int((data / TABLE).read_text())]
        assert table.version <= version, (
            f"{host}: PostgreSQL {version} started on files that {table.version} has modified"
        )
        wal = data / "pg_wal" / SEGMENT
        assert wal.exists() and wal.read_text() == str(version), f"{host}: PostgreSQL {version} started without its WAL"
        assert self.find(host, port) is None, f"{host}: port {port} is in use"
        table.version = version
        self.servers[host, version] = Server(host, version, port, system, table, is_primary)
        return self.servers[host, version]

    def stop(self, host: str, version: int) -> None:
        """Stop a server if it is running."""
        if server := self.servers.pop((host, version), None):
            control = {"system": server.system, "position": len(server.table.rows)}
            (self.data(host, version) / CONTROL).write_text(json.dumps(control))

    def find(self, host: str, port: int) -> Server | None:
        """Return the server that listens on a port."""
        return next((one for one in self.servers.values() if (one.host, one.port) == (host, port)), None)

    def link(self, host: str) -> None:
        """Replace the new version's table file with a hard link to the old one."""
        os.unlink(self.data(host, NEW) / TABLE)
        os.link(self.data(host, OLD) / TABLE, self.data(host, NEW) / TABLE)


def admits_clients(rules: list[str]) -> bool:
    """Return whether pg_hba.conf lines allow the application to connect."""
    return "host all all all scram-sha-256" in rules


class Cluster(Storage):
    """A healthy cluster on the old version. Time passes only in `advance`."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.etcd = Etcd({"initialize": "old", "config": "{}"})
        # The configuration that each running Patroni has loaded.
        self.patroni: dict[str, Any] = {}
        self.enabled = set(HOSTS)
        self.paused_pools: set[str] = set()
        self.is_subscribed = False
        # The version that committed each row.
        self.acknowledged: dict[int, int] = {}
        (root / str(NEW)).mkdir()
        (root / str(NEW) / "initdb").touch()
        for host in HOSTS:
            self.create(host, OLD, "old")
            self.move_wal(host, OLD)
            self.configure(host, OLD)
            self.load(host)
        self.advance()

    @property
    def is_paused(self) -> bool:
        """Whether Patroni is in maintenance mode."""
        return '"pause"' in self.etcd.keys["config"]

    def configure(self, host: str, version: int, name: str = "config.yml") -> None:
        """Write Patroni's configuration for a version."""
        rules = ["local all postgres peer", "host all all all scram-sha-256"]
        postgresql = {"pg_hba": rules, "authentication": {"replication": {"username": "replicator"}}}
        config = {"name": host, "version": version, "restapi": {}, "postgresql": postgresql}
        path = self.root / host / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(json.dumps(config))

    def load(self, host: str) -> None:
        """Start or reload Patroni, which rewrites pg_hba.conf."""
        self.patroni[host] = config = yaml.load((self.root / host / "config.yml").read_text(), yaml.CSafeLoader)
        if server := self.servers.get((host, config["version"])):
            server.admits_clients = admits_clients(config["postgresql"]["pg_hba"])

    def stop_patroni(self, host: str) -> None:
        """Stop Patroni, which leaves PostgreSQL running in maintenance mode."""
        if (config := self.patroni.pop(host, None)) and not self.is_paused:
            self.stop(host, config["version"])
        if self.etcd.keys.get("leader") == host:
            del self.etcd.keys["leader"]

    def fail_over(self, version: int) -> bool:
        """Stop the leader if a replica on this version can take over, and commit a row without it. Returns whether it did."""
        if sum(server.version == version for server in self.servers.values()) < 2:
            return False
        self.stop_patroni(self.etcd.keys["leader"])
        self.advance()
        return True

    def member(self, host: str) -> Server | None:
        """Return the server that a host's Patroni manages."""
        return self.servers.get((host, self.patroni[host]["version"])) if host in self.patroni else None

    def advance(self) -> None:
        """Run each Patroni's HA loop, commit a row if any server accepts it, and replicate."""
        for host in () if self.is_paused else sorted(self.patroni):
            self._run_ha_loop(host)
        primaries = [one for one in self.servers.values() if one.is_primary]
        writable = [one for one in primaries if one.port == PORT and one.admits_clients]
        assert len(writable) <= 1, "two servers accept writes"
        if writable and self.paused_pools != set(HOSTS):
            row = len(self.acknowledged)
            writable[0].table.rows.add(row)
            self.acknowledged[row] = writable[0].version
        for source in sorted(primaries, key=lambda one: one.version):
            for server in self.servers.values():
                subscribes = self.is_subscribed and server.is_primary and server.version > source.version
                if subscribes or (server.system == source.system and not server.is_primary):
                    server.table.rows |= source.table.rows

    def _run_ha_loop(self, host: str) -> None:
        config, leader = self.patroni[host], self.member(self.etcd.keys.get("leader", ""))
        version, server = config["version"], self.member(host)
        if server is None:
            if leader and not self.data(host, version).exists():
                self.create(host, version, leader.system, leader.table.rows)
                self.move_wal(host, version)
            if not (self.data(host, version) / CONTROL).exists():
                return
            if self.control(host, version)["system"] != self.etcd.keys["initialize"]:
                del self.patroni[host]
                return
            server = self.start(host, version, PORT, is_primary=False)
            server.admits_clients = admits_clients(config["postgresql"]["pg_hba"])
        if server.system == self.etcd.keys["initialize"]:
            server.is_primary = self.etcd.keys.setdefault("leader", host) == host
