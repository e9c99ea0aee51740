# SPDX-License-Identifier: Apache-2.0
"""Three hosts that run every service, of which one has been replaced by a bare machine."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.simulations import remove_node
from support.simulations.remove_node import NODES, TARGET


class Hosts(remove_node.Hosts):
    """Valkey forgets the host's nodes only if none of its services is running."""

    playbook = "replace_node"

    def __init__(self) -> None:
        super().__init__()
        self.options, self.inventory = {"replace_node_host": TARGET}, {"__options": {"replace_node_host": TARGET}}
        self.destroy_target()

    def assert_safe(self, fault: str) -> None:
        assert "valkey" in self.memberships or not self.is_running
        # The etcd role replaces the member, so that the size of the cluster does not change in between.
        assert "etcd" in self.memberships

    def assert_complete(self) -> None:
        assert "valkey" not in self.memberships

    def etcd_cluster_info(self, host: str, arguments: Values) -> Values:
        is_down = not self._is_responding("etcd")
        members: list[Values] = [{"name": name, "status": None if name == TARGET and is_down else {}} for name in NODES]
        return {"cluster": {"members": members}}
