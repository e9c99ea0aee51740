# SPDX-License-Identifier: Apache-2.0
"""Three hosts that run every service except backups, and a backup host."""

from __future__ import annotations

from typing import Any

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.operation_simulator import KILL, UNREACHABLE, Simulation

MEMBERS = ("db1", "db2", "cache1")
FAULTS = ["killed_postgresql", "isolated_primary", "lost_load_balancer", "killed_valkey_primary", "hard_reset"]


class Hosts(Simulation):
    """scripts has the variables of each host's fault script, and injected lists the faults with their hosts.

    writers has the hosts and engines that are writing, and data the engines that hold something of the drill.
    """

    playbook = "failover_drill"

    def __init__(self) -> None:
        super().__init__()
        self.groups = {"all": (*MEMBERS, "backup1"), "backup": ("backup1",)}
        self.groups |= dict.fromkeys(("etcd", "postgresql", "balancer", "valkey"), MEMBERS)
        self.inventory = {"cluster_vip": "192.0.2.100"}
        self.options = {"confirm_drill": self.load_plan("db1")["name"], "failover_drill_faults": FAULTS}
        self.leader, self.vip_holder, self.faulty_host = "db1", "db2", ""
        self.has_nft, self.is_verified, self.valkey_replicas = True, False, 1
        self.downtime, self.lost = 2.0, {"postgresql": 0, "valkey": 0}
        self.scripts: dict[str, Values] = {}
        self.injected: list[tuple[str, str]] = []
        self.writers: set[tuple[str, str]] = set()
        self.data: set[str] = set()

    def assert_safe(self, fault: str) -> None:
        # If the controller cannot undo a fault, the script's timer does.
        assert not self.faulty_host or self.faulty_host in self.scripts
        # The failure may have hit the step that undoes the fault, but that step is repeated.
        assert not self.faulty_host or fault in (KILL, UNREACHABLE)

    def assert_complete(self) -> None:
        assert [name for name, _host in self.injected[-len(FAULTS) :]] == FAULTS
        assert (self.faulty_host, self.scripts, self.writers, self.data) == ("", {}, set(), set())

    def status(self, host: str, arguments: Values) -> Values:
        vip = [self.inventory.get("cluster_vip")] if host == self.vip_holder else []
        return {"addresses": [self.load_plan(host)["address"], *vip]}

    def stat(self, host: str, arguments: Values) -> Values:
        return {"stat": {"exists": self.has_nft}}

    def patroni_cluster_info(self, host: str, arguments: Values) -> Values:
        return {"leader": self.leader}

    def etcd_cluster_info(self, host: str, arguments: Values) -> Values:
        return self.valkey_replication_check(host, arguments)

    def valkey_replication_check(self, host: str, arguments: Values) -> Values:
        self.is_verified = not self.faulty_host
        return {"findings": []}

    def pgbouncer_info(self, host: str, arguments: Values) -> None:
        pass

    def haproxy_info(self, host: str, arguments: Values) -> Values:
        return {"backends": {"read_write_members": {"servers": [{"up": True}]}}}

    def service(self, host: str, arguments: Values) -> None:
        if "files" in arguments:
            self.scripts[host] = arguments["files"][0]["vars"]
        elif not self.check_mode:
            self.writers = {one for one in self.writers if one[0] != host}

    def command(self, host: str, arguments: Values) -> None:
        if arguments["argv"][-1] != "undo":
            self._inject(host)
        elif not self.check_mode:
            self.scripts.pop(host, None)
            self.faulty_host = "" if host == self.faulty_host else self.faulty_host

    def reboot(self, host: str, arguments: Values) -> None:
        self._inject(host)
        self.faulty_host = ""
        del self.scripts[host]

    def _inject(self, host: str) -> None:
        assert self.is_verified and self.writers and not self.faulty_host and not self.check_mode
        assert host not in dict(self.writers)
        self.injected.append((self.scripts[host]["fault"], host))
        self.faulty_host, self.is_verified = host, False
        if self.scripts[host]["unit"] == "patroni.service":
            assert host == self.leader
            self.leader = next(name for name in self.groups["postgresql"] if name != host)

    def failover_drill(self, host: str, arguments: Values) -> dict[str, Any]:
        step, engine = arguments["step"], arguments["engine"]
        if step == "locate":
            address = self.load_plan(self.groups["valkey"][-1])["address"]
            return {"shards": [{"address": address, "port": 7001, "replicas": self.valkey_replicas}]}
        assert not self.check_mode
        if step == "prepare" and host == self.leader:
            self.data.add(engine)
        elif step == "start":
            assert engine not in {one for _host, one in self.writers}
            assert engine == "valkey" or engine in self.data
            self.writers.add((host, engine))
            self.data.add(engine)
        elif step == "clean" and (engine == "valkey" or host == self.leader):
            self.data.discard(engine)
        elif step == "report":
            assert (host, engine) in self.writers and self.is_verified
            routes = arguments["routes"]
            return {"downtime": dict.fromkeys(routes, self.downtime), "lost": dict.fromkeys(routes, self.lost[engine])}
        return {}
