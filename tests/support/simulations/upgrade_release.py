# SPDX-License-Identifier: Apache-2.0
"""Three hosts that form the clusters and a backup host, on the previous Debian release."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Stage, Values

from support.operation_simulator import Simulation

OLD, NEW = "bookworm", "trixie"
MEMBERS = ["db1", "db2", "cache1"]


@dataclass
class Host:
    """The releases of a host's package sources, packages and last boot, and the state of its services."""

    sources: str = OLD
    packages: str = OLD
    booted: str = OLD
    is_serving: bool = True
    has_marker: bool = False
    holds_pgbackrest: bool = False


class Hosts(Simulation):
    """At most one host is out of service, it is never a primary, and the next run can tell which one it is."""

    playbook = "upgrade_release"

    def __init__(self) -> None:
        super().__init__()
        self.groups = {**self.groups, "etcd": MEMBERS, "postgresql": MEMBERS}
        self.options = {"upgrade_to": NEW}
        self.hosts = {name: Host() for name in (*MEMBERS, "backup1")}
        self.leader, self.indexes = "db2", OLD
        self.valkey_primaries = set(self.groups["valkey"])
        self.paused: set[str] = set()

    def assert_safe(self, fault: str) -> None:
        down = {name for name, host in self.hosts.items() if not host.is_serving}
        assert len(down) <= 1, "two hosts are down"
        assert not down & {self.leader, *self.valkey_primaries}, "a primary was stopped without a switchover"
        assert all(self.hosts[name].has_marker for name in down)

    def assert_complete(self) -> None:
        assert self.hosts == dict.fromkeys(self.hosts, Host(NEW, NEW, NEW))
        assert self.indexes == NEW

    def load_plan(self, host: str) -> Values:
        plan = super().load_plan(host)
        # Each unit is an interruption point, so the simulation has only one.
        return {**plan, "release": self.hosts[host].packages, "archiving": True, "units": ["patroni.service"]}

    def read_variable(self, name: str) -> Mapping[str, Any]:
        if name == "__preconditions":
            return {member: {"leader": self.leader} for member in MEMBERS}
        return {member: {"stat": {"exists": host.has_marker}} for member, host in self.hosts.items()}

    def run_plays_before(self, stage: Stage) -> None:
        if stage.variables["needs_switchover"] and not self.check_mode:
            self.leader = next(name for name in MEMBERS if name != self.leader)
            assert self.hosts[self.leader].booted == NEW, "the new primary has not been upgraded"

    def host_probe(self, host: str, arguments: Values) -> Values:
        return {"os": {"codename": self.hosts[host].packages}, "filesystems": [{"free_mib": 10_000}]}

    def status(self, host: str, arguments: Values) -> Values:
        return {"addresses": [], "work": []}

    def apt_release(self, host: str, arguments: Values) -> Values:
        if self.hosts[host].sources == arguments["former"]:
            self.hosts[host].sources = arguments["release"]
        return {"foreign": []}

    def record_version(self, host: str, variables: Values) -> None:
        pass

    def dpkg_selections(self, host: str, arguments: Values) -> None:
        self.hosts[host].holds_pgbackrest |= not self.check_mode

    def etcd_cluster_info(self, host: str, arguments: Values) -> Values:
        if not all(one.is_serving for one in self.hosts.values()):
            raise OperationError("a member is down")
        return {"findings": []}

    def patroni_cluster_info(self, host: str, arguments: Values) -> None:
        pass

    def valkey_replication_check(self, host: str, arguments: Values) -> Values:
        return {"findings": []}

    def pgbouncer_info(self, host: str, arguments: Values) -> None:
        pass

    def haproxy_info(self, host: str, arguments: Values) -> Values:
        return {"backends": {"read_write_members": {"servers": [{"up": True}]}}}

    def apt(self, host: str, arguments: Values) -> None:
        assert self.hosts[host].sources == NEW and not self.check_mode

    def valkey_failover(self, host: str, arguments: Values) -> None:
        self.valkey_primaries = set(self.groups["valkey"]) - {host}

    def pgbouncer_pool(self, host: str, arguments: Values) -> None:
        assert self.hosts[host].is_serving
        self.paused.add(host)

    def command(self, host: str, arguments: Values) -> None:
        assert arguments["argv"][0] == "apt-get" or host in self.paused, "PgBouncer was stopped without a pause"

    def service(self, host: str, arguments: Values) -> None:
        self.hosts[host].has_marker |= "files" in arguments

    def file(self, host: str, arguments: Values) -> None:
        self.hosts[host].has_marker = False

    def systemd_service(self, host: str, arguments: Values) -> None:
        self.hosts[host].is_serving = arguments["state"] == "started"
        self.assert_safe("")

    def upgrade_packages(self, host: str, variables: Values) -> None:
        state = self.hosts[host]
        assert state.holds_pgbackrest and not state.is_serving, state
        state.packages = state.sources

    def reboot(self, host: str, arguments: Values) -> None:
        self.hosts[host].booted, self.hosts[host].is_serving = self.hosts[host].packages, True

    def refresh_facts(self, host: str, variables: Values) -> None:
        pass

    def postgresql_collations(self, host: str, arguments: Values) -> None:
        if host == self.leader:
            self.indexes = self.hosts[host].packages

    def upgrade_pgbackrest(self, host: str, variables: Values) -> None:
        assert self.check_mode or all(one.packages == NEW for one in self.hosts.values())
        self.hosts[host].holds_pgbackrest = False
