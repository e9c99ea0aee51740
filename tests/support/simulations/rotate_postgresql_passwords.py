# SPDX-License-Identifier: Apache-2.0
"""Two members that also run etcd and PgBouncer, and a backup host."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.etcd import build_patroni_credentials
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.simulations._secrets_directory import PasswordSimulation


class Hosts(PasswordSimulation):
    """Patroni never loses access to etcd, and the controller always has the passwords that the servers accept."""

    def __init__(self) -> None:
        super().__init__("patroni")
        members = self.groups["postgresql"]
        self.etcd_users = {"root": "old", "patroni": "old"}
        self.etcd_logins = dict.fromkeys(members, ("patroni", "old"))
        self.database_password = "old"
        # The PostgreSQL password of each service and host, in its files and in its memory.
        self.written = {(service, host): "old" for service in ("patroni", "pgbouncer") for host in members}
        self.written |= {("backup", host): "old" for host in (*members, "backup1")}
        self.loaded = dict(self.written)

    def assert_safe(self, fault: str) -> None:
        assert set(self.etcd_logins.values()) <= self.etcd_users.items()
        assert self.etcd_users["root"] in self.list_passwords("etcd_root")
        assert self.database_password in self.list_passwords("postgresql_superuser")
        assert {self.loaded["pgbouncer", host] for host in self.groups["balancer"]} == {self.database_password}

    def assert_complete(self) -> None:
        assert self.etcd_users == {"root": "new", "patroni": "new"}
        assert set(self.etcd_logins.values()) == {("patroni", "new")}
        assert {self.database_password, *self.loaded.values()} == {"new"}

    def etcd_auth(self, host: str, arguments: Values) -> None:
        options = self.resolve(arguments)
        assert self.etcd_users["root"] in (options["root_password"], *options["previous_passwords"])
        if not self.check_mode:
            self.etcd_users["root"] = options["root_password"]
            self.allow_interruption()
            self.etcd_users |= {user["name"]: user["password"] for user in options["users"]}
            for name in options["absent_users"]:
                self.etcd_users.pop(name, None)

    def _configure(self, service: str, host: str, variables: Values) -> None:
        self.written[service, host] = self.files["postgresql_superuser"]
        if variables["reloads"]:
            self.loaded[service, host] = self.written[service, host]

    def apply_patroni(self, host: str, variables: Values) -> None:
        self._configure("patroni", host, variables)
        if variables["reloads"]:
            login = self.resolve(build_patroni_credentials())
            self.etcd_logins[host] = (login["username"], login["password"])

    def apply_pgbouncer(self, host: str, variables: Values) -> None:
        self._configure("pgbouncer", host, variables)

    def apply_backup(self, host: str, variables: Values) -> None:
        self._configure("backup", host, variables)

    def patroni_cluster_info(self, host: str, arguments: Values) -> Values:
        return {"leader": "db2"}

    def postgresql_passwords(self, host: str, arguments: Values) -> None:
        assert host == "db2"
        self.database_password = self.files["postgresql_superuser"]
        self.loaded |= {key: password for key, password in self.written.items() if key[0] == "pgbouncer"}

    def postgresql_replication_check(self, host: str, arguments: Values) -> Values:
        passwords = {self.resolve(arguments["login_password"]), self.loaded["patroni", "db1"]}
        return {} if passwords == {self.database_password} else {"failed": True}
