# SPDX-License-Identifier: Apache-2.0
"""Two members that are also load balancers, with newer packages and a setting that each can apply only after the primary."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Stage, Values

from support.operation_simulator import FAILURE, Simulation


class Hosts(Simulation):
    """newer has the members with packages to upgrade, and outdated those that still run the old binaries."""

    playbook = "update"

    def __init__(self) -> None:
        super().__init__()
        self.newer, self.pending = {"db1", "db2"}, {"db1", "db2"}
        self.outdated: set[str] = set()
        self.paused: set[str] = set()
        self.leader = "db1"

    def assert_safe(self, fault: str) -> None:
        # Only a load balancer whose own cleanup has failed is left to its timer.
        assert fault != FAILURE or len(self.paused) <= 1

    def assert_complete(self) -> None:
        assert not self.newer | self.outdated | self.pending | self.paused

    def rerun(self) -> None:
        # The timers expire.
        self.paused.clear()
        self.run()

    def run_plays_before(self, stage: Stage) -> None:
        if stage.variables["needs_switchover"] and not self.check_mode:
            self.leader = "db2" if self.leader == "db1" else "db1"
            assert self.leader not in self.newer | self.outdated

    def package_status(self, host: str, arguments: Values) -> Values:
        newer, outdated = (["patroni"] if host in hosts else [] for hosts in (self.newer, self.outdated))
        return {"newer": newer, "outdated": outdated, "reasons": newer + outdated}

    def patroni_cluster_info(self, host: str, arguments: Values) -> Values:
        members = [
            {
                "name": name,
                "role": "leader" if name == self.leader else "replica",
                "pending_restart": name in self.pending,
            }
            for name in self.groups["postgresql"]
        ]
        return {"leader": self.leader, "members": members, "pending_restart": sorted(self.pending)}

    def apt(self, host: str, arguments: Values) -> None:
        assert not self.check_mode
        self.newer.remove(host)
        self.outdated.add(host)

    def systemd_service(self, host: str, arguments: Values) -> None:
        self.outdated.remove(host)
        self._restart_replica(host)

    def pgbouncer_pool(self, host: str, arguments: Values) -> None:
        assert not self.check_mode
        (self.paused.add if arguments["state"] == "paused" else self.paused.remove)(host)

    def patroni_member(self, host: str, arguments: Values) -> None:
        if host == self.leader:
            assert self.paused == set(self.groups["balancer"])
            self.pending.remove(host)
        else:
            self._restart_replica(host)

    def query_members(self, host: str, arguments: Values) -> Values:
        return {"errors": ["invalid value for max_connections."]}

    def _restart_replica(self, host: str) -> None:
        assert host != self.leader and not self.check_mode
        if self.leader not in self.pending:
            self.pending.discard(host)
