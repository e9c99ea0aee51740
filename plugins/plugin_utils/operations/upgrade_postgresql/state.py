# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the members have recorded about an upgrade, and the decisions that follow from it. No I/O.

A record has `reached`, the last stage that the member completed, and `way` if the upgrade uses a logical copy. It has `rolling_back`
once a rollback has begun to delete the new data, and `restored_as` (`leader` or `replica`) once the member is ready to start on the
old version. With reverse replication, the old primary has `reverse`, and `drained` once a rollback has received the last write. The
other members have `outdated`, which lists the slots.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from ....module_utils.postgresql_upgrade import stages
from ..framework import Values


@dataclass(frozen=True)
class UpgradeProgress:
    """Each member's record, which is empty if it has not started an upgrade."""

    records: Mapping[str, Values]

    @classmethod
    def from_results(cls, results: Mapping[str, Values]) -> UpgradeProgress:
        """Return the records in the results of an upgrade step."""
        return cls({name: result["state"] for name, result in results.items()})

    @property
    def is_logical(self) -> bool:
        """Whether the recorded upgrade uses a logical copy."""
        return any(map(stages.is_logical_upgrade, self.records.values()))

    @property
    def has_allowed_writes(self) -> bool:
        """Whether clients could write to the new version."""
        return any(stages.has_reached_stage(record, stages.OPEN) for record in self.records.values())

    @property
    def has_stopped_old_version(self) -> bool:
        """Whether a rollback must restart the members."""
        return self.has_allowed_writes or bool(self.stopped_records)

    @property
    def stopped_records(self) -> dict[str, Values]:
        """The records of the members that were stopped for an upgrade that they have not finished."""
        return {name: record for name, record in self.records.items() if stages.is_upgrading(record)}

    @property
    def has_unfinished_rollback(self) -> bool:
        """Whether a rollback was interrupted, or has missed a stopped member that was unreachable."""
        # No member stops before all have a record, so a missing one was deleted by a rollback.
        has_missed_member = self.stopped_records and not all(self.records.values()) and not self.has_allowed_writes
        return bool(has_missed_member) or any("rolling_back" in record for record in self.records.values())

    @property
    def reverse_hosts(self) -> list[str]:
        """The member whose old data receives the new version's writes, if there is one."""
        return [name for name, record in self.records.items() if record.get("reverse")]

    @property
    def reverse_slots(self) -> list[dict[str, str]]:
        """The slots of the reverse replication, in the form of patroni_logical_slots."""
        found = (item for name in self.reverse_hosts for item in self.records[name]["reverse"].items())
        slots = [
            {"name": f"{one['name']}_slot", "database": database, "plugin": "pgoutput"}
            for database, one in found
            if one["name"]
        ]
        return slots or next(filter(None, (record.get("outdated") for record in self.records.values())), [])

    @property
    def is_drained(self) -> bool:
        """Whether an interrupted rollback has already brought all writes back, or was allowed to lose them."""
        return self.has_unfinished_rollback and any(
            one.get("drained") or one.get("outdated") for one in self.records.values()
        )

    @property
    def pending_copy_records(self) -> list[Values]:
        """The records of a logical copy whose upgrade is not finished."""
        return list(filter(stages.is_logical_upgrade, filter(stages.has_upgrade_record, self.records.values())))

    def find_recorded_versions(self, action: str) -> dict[str, str]:
        """Return the `old` and the `new` version if the action continues or undoes an upgrade, and otherwise nothing."""
        finished = self.records.values() if action in ("rollback", "cleanup") else ()
        record = next(filter(None, [*self.stopped_records.values(), *self.pending_copy_records, *finished]), None)
        return {"old": record["old"], "new": record["new"]} if record else {}

    def list_caught_up_replicas(self, primary: str) -> list[str]:
        """Return the replicas that have all of the primary's data, so that they need not be recloned."""
        return [name for name, record in self.records.items() if name != primary and record and not record.get("late")]

    def find_rolled_back_members(self) -> dict[str, str]:
        """Return `restored_as` for each member on which an interrupted rollback may have started the old version.

        Clients may have written since then, to any of them after a failover, so their data must not be restored again.
        """
        restored = {name: record["restored_as"] for name, record in self.records.items() if "restored_as" in record}
        # The last step of a rollback deletes the records.
        finished = {name: "" for name, record in self.records.items() if self.has_unfinished_rollback and not record}
        # After the cutover, a member without a record can also be one that was added or replaced.
        if self.has_allowed_writes and len(restored) + len(finished) < len(self.records):
            finished = {}
        # No member can start before the leader has registered the old cluster in etcd.
        return restored | finished if finished or "leader" in restored.values() else {}

    def choose_rollback_leader(self, primary: str, patroni_leader: str) -> str:
        """Return the member that starts first on the old version, or an empty string if none has usable data."""
        if restored := self.find_rolled_back_members():
            candidates = [patroni_leader, *(name for name, role in restored.items() if role != "replica")]
        else:
            usable = [
                name
                for name, record in self.records.items()
                if stages.has_rollback_data(record) and (record or not self.has_allowed_writes)
            ]
            candidates = [primary] if primary in usable else usable
        return next(filter(None, candidates), "")


@dataclass(frozen=True)
class ObservedUpgrade:
    """What a run has observed before it changes anything.

    installations has each member's `old` and `new` installation, and patroni the result of patroni_cluster_info, if Patroni responds.
    """

    options: Values
    members: list[str]
    balancers: list[str]
    progress: UpgradeProgress
    installations: Mapping[str, Values]
    patroni: Values

    @property
    def action(self) -> str:
        """The value of upgrade_action."""
        return str(self.options["upgrade_action"])

    @property
    def old_version(self) -> int:
        """The major version to upgrade from."""
        return int(self.installations[self.members[0]]["old"]["version"])

    @property
    def new_version(self) -> int:
        """The major version to upgrade to."""
        return int(self.installations[self.members[0]]["new"]["version"])

    @property
    def patroni_leader(self) -> str:
        """The leader at the start of this run, if any."""
        return self.patroni.get("leader") or ""

    @property
    def primary(self) -> str:
        """The primary when the upgrade began. Patroni may be stopped by now."""
        recorded = (name for name, record in self.progress.stopped_records.items() if record.get("primary"))
        return next(recorded, self.patroni_leader)

    @property
    def replicas(self) -> list[str]:
        """The members other than the primary."""
        return [name for name in self.members if name != self.primary]

    @property
    def is_resumed(self) -> bool:
        """Whether an earlier run has stopped the old version on any member."""
        return bool(self.progress.stopped_records)

    @property
    def requested_method(self) -> str:
        """The method that the options or an existing copy require, or `auto`."""
        method = str(self.options["upgrade_method"])
        has_copy = method == "auto" and (self.progress.pending_copy_records or self.options["upgrade_reverse"])
        return stages.LOGICAL if self.action == "copy" or has_copy else method

    @property
    def is_replica_required(self) -> bool:
        """Whether a replica must stream before clients may write."""
        return len(self.members) > 1 and not self.options["upgrade_skip_replica_wait"]

    @property
    def is_late_rollback(self) -> bool:
        """Whether this run returns to the old version after clients have written to that of a logical upgrade."""
        return self.action == "rollback" and self.progress.is_logical and self.progress.has_allowed_writes
