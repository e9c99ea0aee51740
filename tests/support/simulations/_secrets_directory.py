# SPDX-License-Identifier: Apache-2.0
"""The controller's secrets directory during a password rotation."""

from __future__ import annotations

from typing import Any

from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.secrets import KEY
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets.rotation import plan_secret_file_changes

from support.operation_simulator import Simulation


class PasswordSimulation(Simulation):
    """Every password is the text `old` or `new`. A subclass names the plan's section that lists the secrets."""

    playbook = "rotate_passwords"

    def __init__(self, engine: str, **inventory: str) -> None:
        super().__init__()
        self.inventory = inventory
        self.files = dict.fromkeys(self.load_plan("db1")[engine]["secrets"], "old")

    def list_passwords(self, name: str) -> set[str]:
        """Return the passwords that the controller has for a secret."""
        return {self.files[file] for file in (name, f"{name}.next", f"{name}.previous") if file in self.files}

    def resolve(self, value: Any) -> Any:
        """Return a part of a plan with the references replaced."""
        if isinstance(value, list):
            found = [self.resolve(item) for item in value]
            return [inner for item in found for inner in (item if isinstance(item, list) else [item])]
        if not isinstance(value, dict):
            return value
        if KEY not in value:
            return {key: self.resolve(inner) for key, inner in value.items()}
        if "names" in value:
            existing = [self.files[name] for name in value["names"] if name in self.files]
            return self.resolve(value["then" if existing else "otherwise"]) if "then" in value else existing
        if value["name"] == "etcd_users":
            return [{"name": "patroni", "password": self.files["etcd_patroni"]}]
        return self.files.get(value["name"].removeprefix("cluster_").removesuffix("_password"), [])

    def password_rotation(self, host: str, arguments: Values) -> None:
        names = self.load_plan(host)[arguments["engine"]]["secrets"]
        changes, _notice = plan_secret_file_changes(arguments["step"], names, names, set(self.files))
        for verb, target, source in () if self.check_mode else changes:
            if verb == "delete":
                del self.files[target]
            elif verb == "generate":
                self.files[target] = "new"
            else:
                self.files[target] = self.files.pop(source) if verb == "move" else self.files[source]
            self.allow_interruption()
