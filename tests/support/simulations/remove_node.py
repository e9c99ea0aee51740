# SPDX-License-Identifier: Apache-2.0
"""Three hosts that run every service, of which the primary is removed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Stage, Values

from support.operation_simulator import Simulation

NODES = ["db1", "db2", "cache1"]
TARGET = "db1"
ROLES = {"valkey", "patroni", "etcd", "haproxy", "pgbouncer"}


class Hosts(Simulation):
    """The only copy of any data is never deleted, etcd never counts a deleted member, and no expected outage raises an alert.

    installed has the roles on the target host, and memberships the clusters that still list it.
    """

    playbook = "remove_node"

    def __init__(self) -> None:
        super().__init__()
        self.groups = {**self.groups, **dict.fromkeys(("etcd", "postgresql", "balancer", "valkey"), NODES)}
        self.options = {"remove_node_host": TARGET}
        self.inventory = dict(self.options)
        self.tags = {"ansible_run_tags": ["all"], "ansible_skip_tags": list[str]()}
        self.installed, self.memberships = set(ROLES), {"etcd", "patroni", "valkey"}
        self.leader, self.is_running = TARGET, True
        self.has_valkey_primary = self.has_replication_slot = self.retains_slots = self.has_spare_etcd_member = True
        self.suppressed: set[str] = set()

    def destroy_target(self) -> None:
        """Let the host fail permanently, and the other hosts take over."""
        self.leader, self.is_running, self.has_valkey_primary = "db2", False, False

    def assert_safe(self, fault: str) -> None:
        assert "patroni" in self.installed or self.leader != TARGET
        assert "valkey" in self.installed or not self.has_valkey_primary
        assert "etcd" in self.installed or "etcd" not in self.memberships
        assert "pgbouncer" in self.installed or "haproxy" not in self.installed
        assert self.has_replication_slot or not self._is_responding("patroni")

    def assert_complete(self) -> None:
        assert self.installed == (set() if self.is_running else ROLES)
        assert (self.memberships, self.has_replication_slot) == (set(), False)

    def rerun(self) -> None:
        # The key of a stopped member expires.
        self._expire_member_key()
        self.suppressed.clear()
        self.run()

    def read_variable(self, name: str) -> Mapping[str, Any]:
        return {host: self.load_plan(host) if name == "cluster_plan" else self.tags[name] for host in NODES}

    def run_plays_before(self, stage: Stage) -> None:
        if stage.variables.get("moves_slots") and not self.check_mode:
            self.allow_interruption()
            self.has_valkey_primary = False
            self.memberships.discard("valkey")
        if stage.variables.get("needs_switchover") and not self.check_mode:
            self.allow_interruption()
            self.leader = "db2"

    def suppress_alerts(self, host: str, arguments: Values) -> None:
        assert host == TARGET
        self.suppressed |= set(arguments["services"])

    def remove_roles(self, host: str, variables: Values) -> None:
        assert (host, self.is_running) == (TARGET, True)
        for role in () if self.check_mode else variables["roles"]:
            assert any(service.startswith(role) for service in self.suppressed)
            self.installed.discard(role)
            self.assert_safe("")
            self.allow_interruption()

    def valkey_replication_check(self, host: str, arguments: Values) -> Values:
        return {"findings": []}

    def valkey_switchover(self, host: str, arguments: Values) -> None:
        assert not self.check_mode
        self.has_valkey_primary = False

    def valkey_forget(self, host: str, arguments: Values) -> None:
        assert {node["host"] for node in arguments["failed_nodes"]} == {TARGET}
        if self._is_responding("valkey"):
            raise OperationError("is still a running cluster member")
        if not self.check_mode:
            self.memberships.discard("valkey")

    def etcd_member(self, host: str, arguments: Values) -> None:
        assert (arguments["name"], arguments["state"]) == (TARGET, "absent")
        if not self.has_spare_etcd_member:
            raise OperationError("would lose quorum")
        task = self.calls[-1][-1]
        if task and not task.is_dry_run and not self.check_mode:
            self.memberships.discard("etcd")

    def patroni_cluster_info(self, host: str, arguments: Values) -> Values:
        assert TARGET not in (host, *arguments.get("expect", {}).get("members", ()))
        names = [name for name in NODES if name != TARGET or "patroni" in self.memberships]
        self._expire_member_key()
        return {"leader": self.leader, "members": [{"name": name} for name in names]}

    def query_members(self, host: str, arguments: Values) -> Values:
        is_responding = self._is_responding("patroni")
        return {"result": {"leader": self.leader} if is_responding else {}, "errors": ["connection refused"]}

    def patroni_config(self, host: str, arguments: Values) -> None:
        assert "patroni" not in self.memberships
        self.retains_slots = arguments["config"]["member_slots_ttl"] != 0

    def postgresql_query(self, host: str, arguments: Values) -> Values:
        assert arguments["parameters"] == [TARGET]
        self.has_replication_slot = self.retains_slots
        return {"value": int(self.has_replication_slot)}

    def _is_responding(self, role: str) -> bool:
        return self.is_running and role in self.installed

    def _expire_member_key(self) -> None:
        if not self._is_responding("patroni"):
            self.memberships.discard("patroni")
