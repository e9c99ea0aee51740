# SPDX-License-Identifier: Apache-2.0
"""A simulated Patroni cluster with a repository, restored by the real planners and expired by the real retention rules.

Every commit fills one WAL segment.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from random import Random
from typing import Any, cast

from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import expiry
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import (
    recovery,
    restore_host,
    restore_state,
    timelines,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.catalog import BackupCatalog
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.repository import Backup
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.timelines import (
    SEGMENT_BYTES,
    TimelineFork,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Stage, StepError, Values

from support import plans
from support.operation_simulator import KILL, Fault, Killed, Simulation, resolve_plan
from support.restore_model import RETENTION_FULL

SYSTEM = 7


@dataclass(frozen=True)
class DataDirectory:
    """A data directory. segment is the next one to be written, and time that of the last commit."""

    timeline: int = 1
    forks: tuple[TimelineFork, ...] = ()
    segment: int = 1
    time: int = 0
    rows: tuple[int, ...] = ()
    password: int = 0
    primary: bool = True
    trial: bool = False

    def promote(self, timeline: int, targeted: bool = False) -> DataDirectory:
        fork = TimelineFork(self.timeline, self.segment * SEGMENT_BYTES + 40, targeted)
        return replace(self, timeline=timeline, forks=(*self.forks, fork), primary=True)


class Member:
    """One host, in place of restore_host.LocalRestoreHost."""

    def __init__(self, name: str, cluster: Hosts) -> None:
        self.name, self.cluster, self.state = name, cluster, restore_state.RestoreState()
        self.data: Any = None
        self.copied: str | None = None
        self.kept: dict[str, Any] = {}
        self.running, self.started = False, False

    def inspect(self) -> restore_state.MemberFacts:
        replaced = self.state.phase in restore_state.REPLACED and not self.is_open_to_clients()
        data = self.kept.get(self.state.id, self.data) if replaced else self.data
        facts: Any = (SYSTEM, data.timeline, data.segment * SEGMENT_BYTES, data.primary, self.running) if data else ()
        return replace(restore_state.MemberFacts(self.name, self.state, *facts), opened=self.is_open_to_clients())

    def load_state(self) -> restore_state.RestoreState:
        return self.state

    def save_state(self, state: restore_state.RestoreState) -> None:
        self.cluster.allow_interruption()
        self.state = state

    def is_open_to_clients(self) -> bool:
        return self.state.phase == restore_state.VERIFIED and self.started

    def find_data_directories(self, state: restore_state.RestoreState) -> dict[str, str]:
        return {"/data": ""}

    def move_data_aside(self, state: restore_state.RestoreState) -> None:
        assert not self.running
        self.cluster.allow_interruption()
        self.kept.setdefault(state.id, self.data)
        self.cluster.allow_interruption()
        self.data, self.started = None, False

    def start_replica_copy(self, state: restore_state.RestoreState) -> bool:
        assert self.data is None
        self.copied = None
        self.cluster.allow_interruption()
        self.copied = state.plan["backup"]
        return True

    def approve_replica_copy(self, state: restore_state.RestoreState) -> None:
        assert self.copied == self.cluster.find_leader().state.plan["backup"], "the copy is not of the primary's backup"
        self.cluster.allow_interruption()

    def restore_backup(self, state: restore_state.RestoreState) -> None:
        self.cluster.allow_interruption()
        self.data = self.cluster.backups[state.plan["backup"]][1]

    def recover_and_verify(self, state: restore_state.RestoreState) -> None:
        cluster, number = self.cluster, state.plan["timeline"]
        cluster.allow_interruption()
        if not self.data.trial:
            target = recovery.parse_recovery_target(state.request["type"], state.request["target"])
            forks, data, reached = cluster.histories.get(number, ()), self.data, False
            for segment in itertools.count(data.segment):
                timeline = next((one.timeline for one in forks if segment < one.position // SEGMENT_BYTES), number)
                record = cluster.wal.get((timeline, segment))
                if record is None or (reached := target.kind == "time" and record.time > target.moment):
                    break
                data = record
            assert reached or target.kind == "latest", "recovery ended before the target was reached"
            self.data = replace(data.promote(state.plan["last_timeline"] + 1, reached), trial=True)
        cluster.allow_interruption()
        if not cluster.passes_probe:
            raise OperationError("probe")
        self.data = replace(self.data, password=cluster.password)

    def reset_dcs(self) -> None:
        assert not self.cluster.find_leader(), "the DCS was reset under a running leader"
        self.cluster.allow_interruption()
        self.cluster.dcs = False

    def move_data_back(self, state: restore_state.RestoreState) -> None:
        self.cluster.allow_interruption()
        if state.id in self.kept:
            self.data = None
            self.cluster.allow_interruption()
            self.data = self.kept.pop(state.id)


class Hosts(Simulation):
    """The cluster, which also implements restore_model.Cluster. random decides what the model does not care about."""

    playbook = "restore_postgresql"

    def __init__(self, random: Random | None = None) -> None:
        super().__init__()
        self.random, self.clock = random or Random(0), itertools.count(1_000_000, 10)
        self.wal: dict[tuple[int, int], DataDirectory] = {}
        self.histories: dict[int, tuple[TimelineFork, ...]] = {}
        self.files: dict[str, float] = {}
        self.backups: dict[str, tuple[Backup, DataDirectory]] = {}
        self.password, self.passes_probe, self.dcs = 0, True, False
        self.groups = dict.fromkeys(("all", "postgresql"), ("a", "b", "c"))
        self.inventory, self.options = (
            {"cluster_name": "lab"},
            {"confirm_restore": "lab", "restore_parallel_replicas": "always"},
        )
        self.members = [Member(name, self) for name in self.groups["all"]]
        self.members[0].data = DataDirectory()
        self.start(self.members)
        self.back_up("full")
        if random is None:
            self.write(1)

    def assert_safe(self, fault: str) -> None:
        copies = [data for member in self.members for data in (member.data, *member.kept.values()) if data]
        assert any(data.rows == (1,) for data in copies)

    def assert_complete(self) -> None:
        assert self.observe() == {(1,)}
        assert self._find_unfinished_restore() is None

    def rerun(self) -> None:
        try:
            self.run()
        except OperationError as error:
            assert "restore_unfinished=resume" in str(error)
            self.run(restore_unfinished="resume")

    def load_plan(self, host: str) -> Values:
        return resolve_plan(
            host if host in plans.HOSTS else "db1", json.dumps(plans.GROUPS), json.dumps(self.inventory)
        )

    def order_hosts(self, hosts: Sequence[str]) -> Sequence[str]:
        return self.random.sample(list(hosts), len(hosts))

    def run_plays_before(self, stage: Stage) -> None:
        if stage.name == "finish" and self.current_options["restore_action"] == "restore" and not self.check_mode:
            self.back_up("full")

    def inspect(self, member: Member) -> restore_state.MemberFacts:
        return member.inspect()

    def pgbackrest_restore(self, host: str, arguments: Values) -> Values:
        names = arguments["step"]
        # This fails if the module would not accept the settings.
        restore_host.RestoreSettings(**arguments["settings"])
        if names == ["preview"]:
            return {"summary": "Found a backup."}
        member, state = self._find_member(host), restore_state.RestoreState(**arguments.get("restore", {}))
        if names == ["inspect"]:
            # The simulator copies results through JSON, so the deep copy of asdict() would only cost time.
            facts = self.inspect(member)
            return {"host": {**vars(facts), "state": vars(facts.state)}}
        if names == ["plan"]:
            hosts = list(map(restore_state.parse_member_facts, arguments["hosts"]))
            return {"plan": state.plan or self.choose_backup(state, hosts)}
        for name in () if self.check_mode else names:
            if name == "stop_patroni":
                self.allow_interruption()
                member.running = False
            elif name not in ("check_dcs", "validate", "cancel_copy", "record_absent", "cleanup"):
                restore_host.run_step_and_record_phase(name, cast(restore_host.LocalRestoreHost, member), state)
        return {"recovery_point": "LSN 0/1"} if names == ["serve"] else {}

    def apply_pgbackrest(self, host: str, variables: Values) -> None:
        assert self.find_leader(), "the stanza needs a running primary"

    def raw(self, host: str, arguments: Values) -> None:
        self.start([self._find_member(host)])

    def service(self, host: str, arguments: Values) -> None:
        # The members of a step start at the same time, and Patroni elects one of them.
        _stage, step, _host, _task = self.calls[-1]
        self.start([self._find_member(name) for name in step.hosts])

    def patroni_cluster_info(self, host: str, arguments: Values) -> None:
        assert self._find_member(host).running

    def _find_member(self, name: str) -> Member:
        return next(member for member in self.members if member.name == name)

    def _find_unfinished_restore(self) -> restore_state.RestoreState | None:
        return restore_state.find_unfinished_restore([member.inspect() for member in self.members])

    def find_leader(self) -> Any:
        return next((member for member in self.members if member.running and member.data.primary), None)

    def commit(self, **changes: Any) -> None:
        leader, now = self.find_leader(), next(self.clock)
        old = leader.data
        leader.data = self.wal[old.timeline, old.segment] = replace(old, segment=old.segment + 1, time=now, **changes)
        self.files[f"{timelines.format_segment_name(old.timeline, old.segment)}-{'0' * 40}"] = now
        for member in self.members:
            if member.running and member is not leader:
                member.data = replace(leader.data, primary=False)

    def archive_history(self, data: DataDirectory) -> None:
        if data.forks and data.timeline not in self.histories:
            self.histories[data.timeline] = data.forks
            self.files[timelines.format_history_file_name(data.timeline)] = next(self.clock)
        assert self.histories.get(data.timeline, ()) == data.forks, "a timeline was used twice"

    def start(self, members: Sequence[Member]) -> None:
        if members and not self.find_leader():
            candidates = [member for member in members if member.data]
            assert candidates, "Patroni would initialize a new cluster"
            best = max(candidates, key=lambda member: (member.data.timeline, member.data.segment))
            leader = best if self.dcs else self.random.choice(candidates)
            assert not (leader.data.trial and self.dcs), "the restored data met the old cluster's state"
            self.archive_history(leader.data)
            leader.data = replace(leader.data.promote(max([1, *self.histories]) + 1), trial=False)
            self.archive_history(leader.data)
            leader.running = leader.started = self.dcs = True
        leader = self.find_leader()
        for member in members:
            if member is not leader:
                member.running, member.data = True, replace(leader.data, primary=False)

    def back_up(self, kind: str) -> None:
        start = self.find_leader().data
        self.commit()
        data, lsn = self.find_leader().data, start.segment * SEGMENT_BYTES + 40
        full = next((label for label in reversed(self.backups) if label.endswith("F")), "")
        label = f"{data.time}F" if kind == "full" else f"{full}_{data.time}D"
        times = (data.time, data.time)
        self.backups[label] = (Backup(label, kind, 1, *times, lsn, lsn + 99, data.timeline, SYSTEM, 0, 0, False), data)

    def choose_backup(self, state: restore_state.RestoreState, hosts: Sequence[restore_state.MemberFacts]) -> Values:
        if next(host for host in hosts if host.name == state.host).running and self.find_leader():
            self.commit()
        members = [
            recovery.MemberWalPosition(
                one.name, SYSTEM, one.timeline, one.running and one.primary, position=one.position
            )
            for one in hosts
            if one.system_identifier
        ]
        backups = tuple(backup for backup, _data in self.backups.values())
        found = BackupCatalog(
            backups, {(1, SYSTEM): timelines.build_wal_archive_index(self.files, self.histories)}, {SYSTEM: "17"}
        )
        request = recovery.RecoveryRequest(
            recovery.parse_recovery_target(state.request["type"], state.request["target"])
        )
        chosen = recovery.plan_recovery(found, request, version="17", now=next(self.clock), members=members)
        return {**asdict(chosen), "backup": chosen.backup.label, "repository": 1}

    def play(self, action: str, target: str = "", fault: Fault | None = None) -> None:
        """Run restore_postgresql.yml."""
        request = {"restore_type": "time" if target else "latest", "restore_target": target}
        self.calls.clear()
        self.run(fault, check_mode=False, restore_action=action, restore_unfinished="auto", **request)

    def write(self, row: int) -> str:
        self.commit(rows=(*self.find_leader().data.rows, row))
        return recovery.format_recovery_time(next(self.clock))

    def failover(self) -> None:
        old = self.find_leader()
        old.running = False
        self.start([member for member in self.members if member is not old])
        # The former primary may stay stopped, on its abandoned timeline.
        if self.random.random() < 0.5:
            self.start([old])

    def backup(self) -> None:
        self.back_up("diff")
        backups = [backup for backup, _data in self.backups.values()]
        assert not expiry.plan_expiry(backups, 1, count=RETENTION_FULL, days=0, now=0).protected
        fulls = tuple(backup.label for backup in backups if backup.kind == "full")[-RETENTION_FULL:]
        self.backups = {label: entry for label, entry in self.backups.items() if label.startswith(fulls)}

    def rotate(self) -> None:
        self.password += 1
        self.commit(password=self.password)

    def restore(self, target: str, *, probe: bool = True) -> bool:
        if probe and not self._find_unfinished_restore() and self.random.random() < 0.2:
            self.lose_data()
        self.passes_probe = probe
        try:
            self.play("restore", target)
        except StepError as error:
            assert list(error.errors.values()) == ["probe"]
            return False
        finally:
            self.passes_probe = True
        return True

    def lose_data(self) -> None:
        self.commit()
        for member in self.members:
            member.running, member.data = False, None

    def is_killed_at(self, position: int, action: str, target: str = "") -> bool:
        try:
            self.play(action, target, Fault(KILL, position))
        except Killed:
            return True
        return False

    def kill(self, target: str, random: Random) -> bool:
        fulls = len(self.backups)
        self.is_killed_at(self.random.randrange(55), "restore", target)
        return bool(self._find_unfinished_restore()) or len(self.backups) == fulls

    def back(self) -> str:
        try:
            while self.is_killed_at(self.random.randrange(30), "rollback"):
                if not self._find_unfinished_restore():
                    break
        except OperationError as error:
            return "not started" if "No restore is in progress" in str(error) else "too late"
        return "rolled back"

    def observe(self) -> set[tuple[int, ...]]:
        running = [member for member in self.members if member.running]
        assert self.find_leader()
        assert len(running) >= len(self.members) - 1
        assert {member.data.password for member in running} == {self.password}
        return {member.data.rows for member in running}
