# SPDX-License-Identifier: Apache-2.0
"""Two hosts that run every service except backups, a Valkey host and a backup host."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Stage, Values

from support.operation_simulator import Simulation


class Hosts(Simulation):
    """requested has the hosts that need a reboot, and reboots lists those that have had one."""

    playbook = "reboot"

    def __init__(self) -> None:
        super().__init__()
        self.inventory = {"cluster_vip": "192.0.2.100", "valkey_replicas": 1}
        self.leader, self.vip_holder, self.stopped_host = "db1", "db2", ""
        self.requested = {"db1", "db2", "cache1", "backup1"}
        self.reboots: list[str] = []
        self.paused: set[str] = set()
        self.may_reboot_primary, self.is_verified = False, False

    def assert_safe(self, fault: str) -> None:
        assert len(self.reboots) == len(set(self.reboots))

    def assert_complete(self) -> None:
        assert (sorted(self.reboots), self.requested) == (["backup1", "cache1", "db1", "db2"], set())

    def run_plays_before(self, stage: Stage) -> None:
        if stage.variables["needs_switchover"] and not self.check_mode:
            self.leader = "db2" if self.leader == "db1" else "db1"

    def status(self, host: str, arguments: Values) -> Values:
        addresses = [self.inventory["cluster_vip"]] if host == self.vip_holder else []
        return {"reboot": ["kernel"] if host in self.requested else [], "addresses": addresses}

    def patroni_cluster_info(self, host: str, arguments: Values) -> Values:
        return {"leader": self.leader}

    def command(self, host: str, arguments: Values) -> Values:
        units = arguments["argv"][4:] if "show" in arguments["argv"] else []
        return {
            "cmd": arguments["argv"],
            "stdout": ("inactive\n" if host == self.stopped_host else "active\n") * len(units),
        }

    def etcd_cluster_info(self, host: str, arguments: Values) -> Values:
        self.is_verified = True
        return {"findings": []}

    def valkey_replication_check(self, host: str, arguments: Values) -> Values:
        return {"findings": []}

    def pgbouncer_info(self, host: str, arguments: Values) -> None:
        pass

    def haproxy_info(self, host: str, arguments: Values) -> Values:
        return {"backends": {"read_write_members": {"servers": [{"up": True}, {"up": False}]}}}

    def valkey_failover(self, host: str, arguments: Values) -> None:
        assert not self.check_mode

    def service(self, host: str, arguments: Values) -> None:
        if "lines" in arguments["files"][0] and not self.check_mode:
            self.requested.add(host)

    def etcd_member(self, host: str, arguments: Values) -> None:
        assert self.may_reboot_primary or self.load_plan(self.leader)["address"] in arguments["endpoints"][-1]

    def pgbouncer_pool(self, host: str, arguments: Values) -> None:
        self.paused.add(host)

    def reboot(self, host: str, arguments: Values) -> None:
        assert self.is_verified and not self.check_mode
        assert host != self.leader or self.may_reboot_primary
        assert host in self.paused or host not in self.groups["balancer"]
        self.requested.remove(host)
        self.paused.discard(host)
        self.reboots.append(host)
        self.is_verified = False
        self.allow_interruption()
