# SPDX-License-Identifier: Apache-2.0
"""Three etcd members with newer packages."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.operation_simulator import Simulation

MEMBERS = ["db1", "db2", "cache1"]


class Hosts(Simulation):
    """The cluster must keep its quorum. unhealthy has the number of health checks that each member will still fail."""

    playbook = "update"

    def __init__(self) -> None:
        super().__init__()
        self.groups = {**self.groups, "etcd": MEMBERS}
        self.leader, self.newer = "db1", set(MEMBERS)
        self.outdated: set[str] = set()
        self.unhealthy: dict[str, int] = {}
        self.restarts: list[str] = []

    def assert_safe(self, fault: str) -> None:
        assert len(self.unhealthy) <= 1, "etcd has lost its quorum"

    def assert_complete(self) -> None:
        assert not self.newer | self.outdated
        assert sorted(self.restarts) == sorted(MEMBERS)

    def package_status(self, host: str, arguments: Values) -> Values:
        newer = ["etcd-server"] if host in self.newer and arguments["upgrades"] else []
        outdated = ["etcd.service"] if host in self.outdated else []
        return {"newer": newer, "outdated": outdated, "reasons": newer + outdated}

    def etcd_cluster_info(self, host: str, arguments: Values) -> Values:
        self.unhealthy = {name: checks - 1 for name, checks in self.unhealthy.items() if checks}
        findings = [{"rule": "etcd_member_down", "found": f"{name} is down"} for name in self.unhealthy]
        return {"cluster": {"leader": self.leader}, "findings": findings}

    def apt(self, host: str, arguments: Values) -> None:
        assert arguments["policy_rc_d"] and not self.check_mode
        self.newer.remove(host)
        self.outdated.add(host)

    def systemd_service(self, host: str, arguments: Values) -> None:
        self.outdated.remove(host)
        self.restarts.append(host)
        self.unhealthy[host] = 3
        self.assert_safe("")
