# SPDX-License-Identifier: Apache-2.0
"""Hosts of which two have moved from another network."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.operation_simulator import Simulation

ETCD = ["db1", "db2", "cache1"]


class Hosts(Simulation):
    """former has the addresses that the probes find, and recorded the content of /etc/holdfast/address.

    An etcd member that has moved can vote once it is restarted, if its peer URL is updated or all members redirect the old one.
    """

    playbook = "renumber"

    def __init__(self) -> None:
        super().__init__()
        self.selected = ["db1", "db2", "cache1", "backup1"]
        self.former = {"db1": "198.51.100.1", "db2": "198.51.100.2"}
        self.recorded: dict[str, str] = {}
        self.groups = {**self.groups, "etcd": ETCD}
        self.configured: set[str] = set()
        self.restarted: set[str] = set()
        self.updated: set[str] = set()
        self.redirecting: set[str] = set()
        self.had_quorum = False

    def is_voting(self, member: str) -> bool:
        is_found = member in self.updated or self.redirecting == set(ETCD)
        return member not in self.former or (member in self.restarted and is_found)

    def count_margin(self) -> int:
        return sum(map(self.is_voting, ETCD)) - 2

    def allow_interruption(self) -> None:
        self.had_quorum |= self.count_margin() >= 0
        super().allow_interruption()

    def assert_safe(self, fault: str) -> None:
        assert self.recorded.items() <= self.former.items()
        assert self.count_margin() >= 0 or not self.had_quorum, "etcd has lost its quorum."

    def assert_complete(self) -> None:
        assert self.recorded == self.former
        assert all(map(self.is_voting, ETCD))
        assert not self.redirecting

    def read_variable(self, name: str) -> Mapping[str, Any]:
        if name == "cluster_plan":
            return {host: self.load_plan(host) for host in self.selected}
        return {host: {"address": self.former.get(host, self.load_plan(host)["address"])} for host in self.selected}

    def service(self, host: str, arguments: Values) -> None:
        if "units" in arguments:
            self.restart_etcd(host)
        elif not self.check_mode:
            self.recorded[host] = arguments["files"][0]["content"].strip()

    def restart_etcd(self, host: str) -> None:
        assert host in self.configured
        self.restarted.add(host)

    def apply_etcd(self, host: str, variables: Values) -> None:
        if variables["tasks_from"] == "redirect_peers.yml":
            assert not self.check_mode
            self.redirecting.add(host)
            self.allow_interruption()
            self.restart_etcd(host)
        elif variables["tasks_from"] == "remove_redirect.yml":
            self.redirecting.discard(host)
        elif not self.check_mode:
            self.configured.add(host)

    def query_members(self, host: str, arguments: Values) -> Values:
        return {"result": {"cluster": {"margin": self.count_margin()}}}

    def etcd_member(self, host: str, arguments: Values) -> None:
        assert not self.check_mode
        if self.count_margin() < 0:
            raise OperationError("etcd has no quorum")
        self.updated.add(host)

    def etcd_cluster_info(self, host: str, arguments: Values) -> None:
        if not self.is_voting(host):
            raise OperationError("no leader")
