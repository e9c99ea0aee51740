# SPDX-License-Identifier: Apache-2.0
"""The operating system below the upgrade modules, which run unchanged on a simulated cluster.

Only the programs that the modules start, and the SQL of a logical copy, are simulated.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, Future
from dataclasses import make_dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host import polling
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import Connection, SqlClient
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import (
    cutover,
    data_directory,
    planning,
    post_upgrade,
    stages,
    step_runner,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import host as upgrade_host
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import server as upgrade_server
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical import (
    old_server,
    queries,
    replication_objects,
    settings,
    switchover,
    target_server,
    verification,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical import (
    planning as copy_planning,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical.reverse import (
    ReverseReplication,
)
from ansible_collections.holdfast.persistence.plugins.modules import _postgresql_upgrade_copy

from support.simulated_cluster import CONTROL, HOSTS, NEW, OLD, PORT, SEGMENT, Cluster, admits_clients

PLAN = {
    "base": {},
    "carried": {"max_worker_processes": "8"},
    "moved": [],
    "seconds": 1,
    "databases": 1,
    "tables": 1,
    "bytes": 1,
    "copying": 1,
    "stop": 1,
}
REVERSED_DATABASES = "the databases that are replicated back"
PLAN_RESULT = make_dataclass("Plan", PLAN)(**PLAN)


class InlineExecutor(Executor):
    """Runs tasks at once, which makes the order of changes reproducible."""

    def submit(self, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Future[Any]:
        future: Future[Any] = Future()
        future.set_result(function(*arguments, **options))
        return future


class Machine:
    """The operating system below the modules: it reports changes, and simulates the programs that they start.

    before_change receives the description of each change, and can raise an error to prevent it.
    With slow_standbys, the standbys of a logical copy do not count as replicas until Patroni manages them.
    """

    def __init__(self, cluster: Cluster, before_change: Callable[[str], None], *, slow_standbys: bool) -> None:
        self.cluster, self._slow_standbys = cluster, slow_standbys
        self.host, self.copy_port = "", 0
        self._before_change = before_change
        self.now = 0.0
        self._is_changing = False

    def change(self, name: str, function: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        """Apply one atomic change and let the cluster react."""
        if self._is_changing:
            return function(*arguments, **options)
        self._before_change(f"{self.host}: {name}".replace(str(self.cluster.root), ""))
        self._is_changing = True
        try:
            result = function(*arguments, **options)
            self.cluster.advance()
            return result
        finally:
            self._is_changing = False

    def sleep(self, seconds: float) -> None:
        """Advance the clock by at least a second, so that timeouts expire quickly."""
        self.now += max(seconds, 1)

    def run_program(self, command: Sequence[str], *, given: str = "", **_options: Any) -> str:
        """Simulate a program. Raises OperationError."""
        words = command[command.index("--") + 1 :] if command[0] == "systemd-run" else command
        program, cluster = Path(words[0]), self.cluster
        if program.name in ("sync", "vacuumdb"):
            return ""
        if program.name == "psql":
            self._query(next(int(word[7:]) for word in words if word.startswith("--port=")), given)
            return ""
        if program.name == "systemctl":
            self.change(" ".join(words[:-1]), self.systemctl, *words[1:-1])
            return ""
        version = int(program.parent.name)
        if program.name == "pg_controldata":
            return self._describe(version)
        if "status" in words:
            if (self.host, version) not in cluster.servers:
                raise OperationError("no server running")
        elif program.name == "pg_ctl":
            self.change(f"pg_ctl {version}", self._pg_ctl, version, words)
        elif program.name == "initdb":
            self.change("initdb", cluster.create, self.host, version)
        else:
            assert program.name == "pg_basebackup", words
            source = cluster.servers[HOSTS[0], version]
            self.change("pg_basebackup", cluster.create, self.host, version, source.system, source.table.rows)
        return ""

    def systemctl(self, verb: str, *options: str) -> None:
        """Control Patroni's unit. Raises OperationError."""
        cluster, is_active = self.cluster, self.host in self.cluster.patroni
        if verb == "enable":
            cluster.enabled.add(self.host)
        if verb == "disable":
            cluster.enabled.discard(self.host)
        if verb == "stop" or "--now" in options:
            cluster.stop_patroni(self.host)
        if verb == "reload" and not is_active:
            raise OperationError("patroni.service is not active, cannot reload")
        if verb == "reload" or (verb == "start" and not is_active):
            cluster.load(self.host)

    def run_upgrade(self, *_arguments: Any) -> None:
        """Simulate `pg_upgrade --link`, which is not atomic. Raises OperationError."""
        cluster, host = self.cluster, self.host
        catalogs, control = cluster.data(host, NEW) / "base/1/1259", cluster.data(host, OLD) / CONTROL
        if (host, OLD) in cluster.servers or catalogs.exists() or not control.exists():
            raise OperationError("pg_upgrade requires a stopped old cluster and an empty new one")
        self.change("pg_upgrade restores the schema", catalogs.touch)
        self.change("pg_upgrade renames the control file", control.rename, f"{control}.old")
        self.change("pg_upgrade links the tables", cluster.link, host)

    def _describe(self, version: int) -> str:
        control = self.cluster.control(self.host, version)
        lines = {
            "Database system identifier": control["system"],
            "Database cluster state": "in production" if (self.host, version) in self.cluster.servers else "shut down",
            "Latest checkpoint location": f"0/{control['position']:X}",
            "Latest checkpoint's REDO WAL file": SEGMENT,
            "Data page checksum version": 1,
            "Bytes per WAL segment": 1 << 24,
        }
        return "\n".join(f"{name}: {value}" for name, value in lines.items())

    def _pg_ctl(self, version: int, words: Sequence[str]) -> None:
        if "stop" in words:
            self.cluster.stop(self.host, version)
        elif "start" in words:
            self.cluster.start(self.host, version, self.copy_port, is_primary=self.host == HOSTS[0])
        elif server := self.cluster.servers.get((self.host, version)):
            rules = self.cluster.data(self.host, version) / "pg_hba.conf"
            server.admits_clients = admits_clients(rules.read_text().splitlines())
        else:
            raise OperationError("no server to reload")

    def connect(self, client: SqlClient) -> Connection:
        """Return a connection to a simulated server."""
        connection = Connection(SimpleNamespace(close=lambda: None), "")
        vars(connection)["execute"] = lambda sql: ([], self._query(client.port, sql))
        return connection

    def _query(self, port: int, text: str) -> list[tuple[Any]]:
        cluster = self.cluster
        server = cluster.find(self.host, port)
        if server is None:
            raise OperationError(f"no server listens on port {port}")
        if replication_objects.UNSUBSCRIBE in text:
            self.change("drop the subscription", setattr, cluster, "is_subscribed", False)
        peers = [one for one in cluster.servers.values() if one.system == server.system and one is not server]
        answers = {
            "pg_is_in_recovery": not server.is_primary,
            "pg_last_wal_replay_lsn": True,
            "pg_terminate_backend": 0,
            "pg_stat_wal_receiver": sum(one.is_primary for one in peers),
            queries.SIZE: 1,
            REVERSED_DATABASES: ["orderdb"],
            queries.SUBSCRIBED: ["orderdb"] * cluster.is_subscribed,
            queries.CAPACITY: {"template": {}, "encoding": ""},
        }
        value = next((answer for part, answer in answers.items() if part in text), [])
        return [] if text == queries.SEQUENCES else [(value,)]

    def wait_for_replica(self, _host: Any, replica: str, _seconds: float) -> None:
        """Raise OperationError unless a replica streams from the new version."""
        cluster = self.cluster
        replicas = [one for one in cluster.servers.values() if one.version == NEW and not one.is_primary]
        if replica != "none" and not any(one.port == PORT or not self._slow_standbys for one in replicas):
            raise OperationError("No replica is streaming")


def replace_system(patch: pytest.MonkeyPatch, machine: Machine) -> None:
    """Route the modules' programs, connections and file changes through the machine."""
    etcd = machine.cluster.etcd

    def count(owner: Any, name: str) -> None:
        original = getattr(owner, name)

        def counted(*arguments: Any, **options: Any) -> Any:
            return machine.change(f"{name} {arguments[-1]}", original, *arguments, **options)

        patch.setattr(owner, name, counted)

    for owner, name in ((os, "replace"), (os, "rename"), (os, "symlink"), (shutil, "rmtree"), (etcd, "put")):
        count(owner, name)
    patch.setattr(os, "fsync", lambda _descriptor: None)
    for module in (upgrade_host, upgrade_server):
        patch.setattr(module, "run_program", machine.run_program)
    patch.setattr(SqlClient, "connect", lambda client, *_database, **_settings: machine.connect(client))
    patch.setattr(polling, "clock", SimpleNamespace(now=lambda: machine.now, sleep=machine.sleep))
    # The stall timeout counts real time, and forks the test process for every step. Module tests cover it with real servers.
    patch.setattr(step_runner, "fail_if_stalled", lambda *_arguments: contextlib.nullcontext())
    for module in (post_upgrade, data_directory, switchover):
        patch.setattr(module, "ThreadPoolExecutor", lambda **_options: InlineExecutor())
    for module in (cutover, switchover):
        patch.setattr(module, "connect_to_etcd_keyspace", lambda _config, _seconds: etcd)
    patch.setattr(cutover, "wait_for_replica", machine.wait_for_replica)
    patch.setattr(planning, "run_pg_upgrade", machine.run_upgrade)


def replace_sql(patch: pytest.MonkeyPatch, machine: Machine) -> None:
    """Replace the planning and the logical replication, which need real servers."""
    cluster = machine.cluster

    def copy(target: target_server.TargetServer) -> bool:
        machine.change("subscribe", setattr, cluster, "is_subscribed", True)
        target.host.save_state(reached=stages.PREPARED)
        return True

    def verify(target: target_server.TargetServer, _seconds: float, *, reverse: bool) -> None:
        target.host.save_state(reverse={"orderdb": {"name": "reverse", "tables": "1"}} if reverse else {})
        verification.VerificationResult("1", {"orderdb": "1"}, 1, {"orderdb": ""}, ()).write(target.host)

    def drain(*_arguments: Any, **_options: Any) -> None:
        """In the worst case, no write has reached the old version before this."""
        old, new = (cluster.servers[machine.host, version].table for version in (OLD, NEW))
        machine.change("return the writes", old.rows.update, new.rows)

    patch.setattr(ReverseReplication, "drain", drain)
    for name in ("subscribe", "start", "require_same_tables", "compare", "unsubscribe", "copy_sequences"):
        patch.setattr(ReverseReplication, name, lambda *_arguments: None)
    patch.setattr(old_server, "open_reader", lambda *_arguments: contextlib.nullcontext())
    patch.setattr(old_server, "common_queries", SimpleNamespace(DATABASES=REVERSED_DATABASES))
    patch.setattr(_postgresql_upgrade_copy, "unpublish_all", lambda _server: None)
    for module in (planning, copy_planning):
        patch.setattr(module, "plan_upgrade", lambda *_arguments: PLAN_RESULT)
    patch.setattr(
        _postgresql_upgrade_copy,
        "InitialSync",
        lambda target: SimpleNamespace(copy_databases=lambda: copy(target)),
    )
    patch.setattr(_postgresql_upgrade_copy, "verify_replicated_data", verify)
    patch.setattr(
        replication_objects.ReplicationObjects,
        "wait_for_subscriber_flush",
        lambda *_arguments: cluster.is_subscribed,
    )
    patch.setattr(
        replication_objects.ReplicationObjects,
        "drop_in_all_databases",
        lambda _self: setattr(cluster, "is_subscribed", False),
    )
    for owner, name in (
        *((settings, name) for name in ("build_server_settings", "build_hba_rules", "build_locale_options")),
        (replication_objects.ReplicationObjects, "drop_slots"),
        (target_server, "copy_roles"),
        (switchover, "compare_tables"),
    ):
        patch.setattr(owner, name, lambda *_arguments: {})
