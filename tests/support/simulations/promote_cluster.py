# SPDX-License-Identifier: Apache-2.0
"""A standby cluster of two members, and the site that it replicates from."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import standby_cluster
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from support.operation_simulator import Simulation


class Hosts(Simulation):
    """The sites never both accept writes, and the one that does has every acknowledged write."""

    playbook = "promote_cluster"

    def __init__(self) -> None:
        super().__init__()
        self.inventory = {
            "cluster_name": "west",
            "patroni_standby_cluster": {"host": "198.51.100.1"},
            "patroni_logical_slots": [{"name": "feed", "database": "shop"}],
        }
        self.options = {"confirm_promote": "west"}
        self.leader, self.is_primary, self.is_other_site_primary = "db2", False, False
        # The number of writes at this site and at the other.
        self.writes, self.other_site_writes = 1, 2
        self.slot_hosts: set[str] = set()
        self.suppressed_hosts: set[str] = set()

    def assert_safe(self, fault: str) -> None:
        assert not (self.is_primary and self.is_other_site_primary)
        assert not self.is_primary or self.writes >= self.other_site_writes

    def assert_complete(self) -> None:
        self.assert_safe("")
        assert (self.is_primary, self.slot_hosts) == (True, {"db1", "db2"})

    def query_members(self, host: str, arguments: Values) -> Values:
        return {"result": {"leader": self.leader, "standby": not self.is_primary} if self.leader else {}}

    def suppress_alerts(self, host: str, arguments: Values) -> None:
        self.suppressed_hosts.add(host)

    def patroni_standby(self, host: str, arguments: Values) -> Values:
        assert host == self.leader
        changed = self.is_primary != (arguments["state"] == "primary")
        if changed and not self.is_primary:
            other = standby_cluster.SiteReplicationState("1", not self.is_other_site_primary, "0/0")
            standby_cluster.require_safe_promotion("east", other, arguments["allow_two_primaries"])
        if changed and not self.check_mode:
            assert self.suppressed_hosts == {"db1", "db2"}
            self.writes = self.other_site_writes = max(self.writes, self.other_site_writes)
            self.allow_interruption()
            self.is_primary = not self.is_primary
            self.allow_interruption()
        return {"changed": changed, "msg": "Changed the role." if changed else "Nothing to do."}

    def reconcile_slots(self, host: str, variables: Values) -> None:
        if not self.check_mode:
            self.slot_hosts = self.slot_hosts | {host} if self.is_primary else self.slot_hosts - {host}
