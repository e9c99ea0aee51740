# SPDX-License-Identifier: Apache-2.0
"""Two Valkey shards on two hosts, whose binary has been replaced."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.operation_simulator import Simulation

PLACEMENT = {"db1:7002": "cache1:7001", "cache1:7002": "db1:7001"}


class Hosts(Simulation):
    """A primary must never restart, or hand over to a replica that is behind, because either loses acknowledged writes.

    primaries maps each replica to its primary. syncing has the number of health checks that each replica will still fail.
    """

    playbook = "site"

    def __init__(self) -> None:
        super().__init__()
        self.primaries = dict(PLACEMENT)
        self.pending = {name: ["program"] for name in (*PLACEMENT, *PLACEMENT.values())}
        self.syncing: dict[str, int] = {}
        self.stopped_timers: set[str] = set()

    def assert_safe(self, fault: str) -> None:
        assert len(self.syncing) <= 1

    def assert_complete(self) -> None:
        assert not any(self.pending.values()) and not self.stopped_timers

    def rerun(self) -> None:
        # The valkey role starts the timers.
        self.stopped_timers.clear()
        self.run()

    def read_variable(self, name: str) -> Mapping[str, Any]:
        nodes = [
            {"name": one, "role": "replica" if one in self.primaries else "primary", "primary": self.primaries.get(one)}
            for one in self.pending
        ]
        address = self.load_plan(next(iter(self.primaries.values())).partition(":")[0])["address"]
        return {
            host: {
                "__valkey_configured": {"instances": self._list_instances(host)},
                "__valkey_cluster": {"nodes": nodes},
                "__valkey_sentinel": {"primary": f"{address}:7001"},
            }[name]
            for host in self.groups["valkey"]
        }

    def valkey_replication_check(self, host: str, arguments: Values) -> Values:
        # The module waits for the synchronization only if it is asked to.
        if arguments["wait"] and "replica_link_down" in arguments["wait_for"]:
            self.syncing = {}
        return {"findings": []}

    def valkey_failover(self, host: str, arguments: Values) -> None:
        name = f"{host}:{arguments['port']}"
        self._promote_replica(name if "target" in arguments else self._find_replica(name))

    def valkey_switchover(self, host: str, arguments: Values) -> None:
        if f"{host}:7001" not in self.primaries:
            self._promote_replica(self._find_replica(f"{host}:7001"))

    def systemd_service(self, host: str, arguments: Values) -> None:
        name = f"{host}:{arguments['name'].removeprefix('valkey-server@').removesuffix('.service')}"
        assert name in self.primaries and not self.syncing and not self.check_mode
        assert "program" not in self.pending[name] or self.stopped_timers == set(self.groups["valkey"])
        self.pending[name], self.syncing[name] = [], 3

    def service(self, host: str, arguments: Values) -> None:
        self.stopped_timers.add(host)

    def finish_valkey_upgrade(self, host: str, variables: Values) -> None:
        assert not any(self.pending.values())
        self.stopped_timers.remove(host)

    def _list_instances(self, host: str) -> list[Values]:
        own = {name: reasons for name, reasons in self.pending.items() if name.startswith(f"{host}:")}
        return [{"port": int(name.partition(":")[2]), "restart": reasons} for name, reasons in own.items()]

    def _find_replica(self, primary: str) -> str:
        return next(name for name, one in self.primaries.items() if one == primary)

    def _promote_replica(self, name: str) -> None:
        assert name not in self.syncing and not self.pending[name]
        self.primaries[self.primaries.pop(name)] = name
