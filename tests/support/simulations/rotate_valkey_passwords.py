# SPDX-License-Identifier: Apache-2.0
"""Two Valkey hosts with Sentinel, two load balancers and the hosts that run backup jobs."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.simulations._secrets_directory import PasswordSimulation


class Hosts(PasswordSimulation):
    """Every server accepts the password of every client, and the applications' old one until the rotation is finished."""

    def __init__(self) -> None:
        super().__init__("valkey", valkey_mode="replication")
        self.accepted = {host: {"old"} for host in self.groups["valkey"]}
        clients = {
            "configure.yml": "valkey",
            "rebalance_timer.yml": "valkey",
            "haproxy": "balancer",
            "backup": "backup",
        }
        self.logins = {(client, host): "old" for client, group in clients.items() for host in self.groups[group]}

    def assert_safe(self, fault: str) -> None:
        applications = [] if self.current_options["rotate_passwords_finish"] else ["old"]
        for accepted in self.accepted.values():
            assert {self.files["valkey_admin"], *self.logins.values(), *applications} <= accepted

    def assert_complete(self) -> None:
        self.assert_safe("")
        assert set(self.logins.values()) == {"new"}

    def apply_valkey(self, host: str, variables: Values) -> None:
        if variables["tasks_from"] == "configure.yml":
            self.accepted[host] = self.list_passwords("valkey_admin")
        self.logins[variables["tasks_from"], host] = self.files["valkey_admin"]

    def apply_haproxy(self, host: str, variables: Values) -> None:
        self.logins[variables["name"], host] = self.files["valkey_admin"]

    apply_backup = apply_haproxy

    def valkey_replication_check(self, host: str, arguments: Values) -> None:
        assert all(self.resolve(arguments)["password"] in accepted for accepted in self.accepted.values())
