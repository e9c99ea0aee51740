# SPDX-License-Identifier: Apache-2.0
"""A cluster whose CA is replaced."""

from __future__ import annotations

import datetime

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import rotation_steps

from support.operation_simulator import Simulation

# The CA that issues certificates and the CAs that are trusted, before a rotation and after each step.
CAS = {
    "": ("old", {"old"}),
    "begin": ("old", {"old", "new"}),
    "switch": ("new", {"old", "new"}),
    "finish": ("new", {"new"}),
}
SERVICES = {
    "etcd": ["etcd"],
    "postgresql": ["patroni", "pgbackrest"],
    "balancer": ["pgbouncer", "haproxy"],
    "valkey": ["valkey"],
    "backup": ["pgbackrest"],
}


class Hosts(Simulation):
    """Every service trusts the certificate of every other service, and the etcd leader restarts last."""

    playbook = "rotate_certificates"

    def __init__(self) -> None:
        super().__init__()
        self.options = {"rotate_certificates_ca": "begin"}
        self.state = rotation_steps.RotationState()
        # The step whose files are on the controller, on each host, and in the memory of each service.
        self.issued = ""
        self.installed: dict[str, str] = {}
        self.loaded = {
            (host, service): "" for group, names in SERVICES.items() for service in names for host in self.groups[group]
        }

    def assert_safe(self, fault: str) -> None:
        in_use = [CAS[step] for step in self.loaded.values()]
        assert all(issuer in trusted for issuer, _own in in_use for _other, trusted in in_use)
        assert not self.state.is_verified or set(self.loaded.values()) == {self.issued}

    def assert_complete(self) -> None:
        assert set(self.loaded.values()) == {self.current_options["rotate_certificates_ca"]}
        assert self.state.is_verified or not self.state.step

    def tls_rotation(self, host: str, arguments: Values) -> None:
        if self.check_mode:
            return
        if arguments.get("verified"):
            self.state = rotation_steps.mark_step_verified(self.state)
            return
        if error := rotation_steps.find_step_order_error(self.state, arguments["step"]):
            raise OperationError(error)
        self.issued = arguments["step"]
        self.state = rotation_steps.start_step(self.state, self.issued, datetime.datetime.now(datetime.UTC))

    def etcd_cluster_info(self, host: str, arguments: Values) -> Values:
        return {"cluster": {"leader": "db1"}}

    def apply_tls(self, host: str, variables: Values) -> None:
        if variables["tasks_from"] == "main.yml":
            self.installed[host] = self.issued
        else:
            assert {step for (name, _service), step in self.loaded.items() if name == host} == {self.issued}

    def apply_etcd(self, host: str, variables: Values) -> None:
        assert host != "db1" or self.loaded["db2", "etcd"] == self.issued
        self._load_certificates(host, variables)

    def apply_monitoring(self, host: str, variables: Values) -> None:
        pass

    def _load_certificates(self, host: str, variables: Values) -> None:
        assert (host, variables["name"]) in self.loaded
        self.loaded[host, variables["name"]] = self.installed[host]

    apply_patroni = apply_pgbackrest = apply_pgbouncer = apply_haproxy = apply_valkey = _load_certificates
