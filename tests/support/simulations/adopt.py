# SPDX-License-Identifier: Apache-2.0
"""A standalone server that accepts writes whenever it runs, and two bare hosts."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Stage, Values

from support.operation_simulator import Simulation


class Hosts(Simulation):
    """The server and the cluster never both accept writes, and the cluster is promoted with all of the server's writes."""

    playbook = "adopt"

    def __init__(self) -> None:
        super().__init__()
        self.inventory, self.options = {"cluster_name": "east"}, {"confirm_adopt": "east"}
        self.is_online, self.is_disabled, self.has_certificate, self.allows_replication = True, False, False, False
        # The role of the cluster's leader, which is empty until the cluster is created.
        self.role = ""
        self.server_writes, self.cluster_writes, self.is_replication_stalled = 0, 0, False

    def assert_safe(self, fault: str) -> None:
        if self.role == "leader":
            assert (self.is_online, self.is_disabled, self.cluster_writes) == (False, True, self.server_writes)

    def assert_complete(self) -> None:
        assert self.role == "leader"
        self.assert_safe("")

    def allow_interruption(self) -> None:
        self.server_writes += self.is_online
        super().allow_interruption()

    def run_plays_before(self, stage: Stage) -> None:
        if stage.variables.get("needs_cutover"):
            assert (self.has_certificate, self.allows_replication, stage.variables["port"]) == (True, True, 5433)
            assert self.role != "leader"
            self.allow_interruption()
            self.role, self.cluster_writes = "standby_leader", self.server_writes

    def command(self, host: str, arguments: Values) -> Values:
        return {"stdout": "glibc 2.41" if arguments["argv"][0] == "getconf" else self.role and "created"}

    def patroni_cluster_info(self, host: str, arguments: Values) -> Values:
        assert self.role
        return {"leader": "db2", "members": [{"role": "replica"}, {"role": self.role}]}

    def tls_files(self, host: str, arguments: Values) -> None:
        self.has_certificate |= not self.check_mode

    def postgresql_standalone(self, host: str, arguments: Values) -> Values:
        assert host == "old1"
        state = arguments["state"]
        if state == "checked" and not (self.is_online or self.is_disabled):
            raise OperationError("The server is down")
        if state == "followable" and not self.check_mode:
            assert self.has_certificate
            self.allows_replication = True
        elif state == "stopped":
            assert (self.check_mode, self.role) == (False, "standby_leader")
            self.is_disabled = True
            self.allow_interruption()
            self.is_online = False
        elif state == "started":
            self.is_online, self.is_disabled = True, False
        status = "online" if self.is_online else "down"
        return {"status": status, "adopted": self.is_disabled, "port": 5433, "position": str(self.server_writes)}

    def patroni_standby(self, host: str, arguments: Values) -> Values:
        assert host == "db2"
        if self.is_replication_stalled:
            return {"problem": "The standby has not yet replayed WAL."}
        self.cluster_writes = int(arguments["checkpoint"])
        self.allow_interruption()
        self.role = "leader"
        self.allow_interruption()
        return {"changed": True}
