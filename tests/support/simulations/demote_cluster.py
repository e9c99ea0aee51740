# SPDX-License-Identifier: Apache-2.0
"""The sites of promote_cluster.py, of which this one is the primary."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from . import promote_cluster


class Hosts(promote_cluster.Hosts):
    """This site stops accepting writes only after the other one has caught up."""

    playbook = "demote_cluster"

    def __init__(self) -> None:
        super().__init__()
        self.options = {"confirm_demote": "west"}
        self.is_primary, self.writes, self.slot_hosts = True, 3, {"db1", "db2"}

    def assert_safe(self, fault: str) -> None:
        super().assert_safe(fault)
        assert self.is_primary or self.other_site_writes == self.writes

    def assert_complete(self) -> None:
        self.assert_safe("")
        assert (self.is_primary, self.slot_hosts) == (False, set())

    def patroni_cluster_info(self, host: str, arguments: Values) -> None:
        assert not self.is_primary
