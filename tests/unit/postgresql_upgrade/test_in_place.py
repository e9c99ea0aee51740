# SPDX-License-Identifier: Apache-2.0
"""In-place upgrades: blockers, hard links on replicas, stages, and the handover to Patroni."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import (
    hard_links,
    patroni_handover,
    prerequisites,
    stages,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.hard_links import DataFile
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical import (
    prerequisites as following,
)
from hypothesis import given
from hypothesis import strategies as st

ROOT = Path(__file__).resolve().parents[3]
OLD: dict[str, Any] = {
    "version": 17,
    "prepared": [],
    "databases": [{"name": "orders", "open": True, "limit": -1}],
    "slots": [],
    "tablespaces": [],
    "set": ["work_mem"],
    "carried": {
        "shared_preload_libraries": "pg_stat_statements, '$libdir/auto_explain'",
        "max_locks_per_transaction": "64",
    },
}
NEW = {"settings": {"work_mem"}, "libraries": {"pg_stat_statements", "auto_explain"}}
SLOT = {"name": "feed", "active": True, "lost": False}


def find_problems(target: int = 18, **changes: Any) -> list[tuple[str, str]]:
    """Return what prevents the upgrade of a server that differs from a good one."""
    old = {**OLD, **changes}
    common = prerequisites.find_common_blockers(old, NEW, target, "/usr/lib/postgresql/18/lib")
    return [*common, *prerequisites.find_slot_blockers(old["slots"], int(old["version"]))]


def test_a_good_server_has_no_problems() -> None:
    assert find_problems() == []


@pytest.mark.parametrize(
    ("changes", "word", "text"),
    [
        ({"version": 18}, "", "cannot be upgraded to 18"),
        ({"prepared": ["transfer"]}, "", "(transfer). Resolve each with COMMIT PREPARED"),
        ({"tablespaces": ["fast"]}, "", "uses tablespaces fast"),
        ({"databases": [{"name": "a", "open": False, "limit": -1}]}, "", "a do not allow connections"),
        ({"databases": [{"name": "a", "open": True, "limit": -2}]}, "", "partially dropped"),
        ({"version": 16, "slots": [SLOT]}, "slots", "cannot be migrated from PostgreSQL 16"),
        ({"slots": [{**SLOT, "lost": True}]}, "", "have been invalidated"),
        ({"slots": [{**SLOT, "active": False}]}, "", "are inactive"),
        ({"set": ["old_snapshot_threshold"]}, "", "does not support the settings old_snapshot_threshold"),
        (
            {"carried": OLD["carried"] | {"shared_preload_libraries": "old_snapshot"}},
            "",
            "includes old_snapshot, which cannot be found in /usr/lib",
        ),
    ],
)
def test_each_problem_is_reported_separately(changes: dict[str, Any], word: str, text: str) -> None:
    ((accepted_by, reported),) = find_problems(**changes)
    assert accepted_by == word
    assert text in reported


def test_all_problems_are_reported_at_once() -> None:
    assert len(find_problems(prepared=["x"], tablespaces=["y"], slots=[{**SLOT, "active": False}])) == 3


@pytest.mark.parametrize(("target", "locks", "words"), [(18, "256", []), (19, "64", []), (19, "256", ["locks"])])
def test_changed_lock_limit_must_be_confirmed_for_19(target: int, locks: str, words: list[str]) -> None:
    found = find_problems(target, carried=OLD["carried"] | {"max_locks_per_transaction": locks})
    assert [word for word, _text in found] == words


def test_accept_keywords_are_documented() -> None:
    index = prerequisites.CollationChange("d", "partitions", "public.t", 0)
    reported = [*find_problems(**{"version": 16, "slots": [SLOT]}), *prerequisites.find_partition_blockers([index])]
    reported += prerequisites.find_schema_blockers("ERROR:  type x does not exist", 18)
    reported += find_problems(19, carried=OLD["carried"] | {"max_locks_per_transaction": "256"})
    assert {word for word, _text in reported} == set(prerequisites.ACCEPTABLE)


def test_playbook_allows_every_accept_keyword() -> None:
    spec = yaml.safe_load((ROOT / "playbooks/specs/upgrade_postgresql.yml").read_text())
    words = spec["argument_specs"]["main"]["options"]["upgrade_accept"]["choices"]
    assert words == sorted({*prerequisites.ACCEPTABLE, *following.ACCEPTABLE, stages.ACCEPT_LOST_WRITES, "rehearsal"})


def test_outdated_minor_release_is_reported() -> None:
    said = (
        'psql:x:1: ERROR:  role "postgres" already exists\npsql:x:9: ERROR:  unrecognized parameter "pg_attver"\n' * 3
    )
    ((word, reported),) = prerequisites.find_schema_blockers(said, 18)
    assert word == ""
    assert "is too old to read the running server" in reported
    assert reported.count("pg_attver") == 1


def test_errors_about_default_objects_are_ignored() -> None:
    assert list(prerequisites.find_schema_blockers('psql:x:1: ERROR:  role "postgres" already exists\n', 18)) == []


def test_index_is_rebuilt_if_its_collation_version_changes() -> None:
    old = [{"kind": "index", "name": name, "bytes": 1, "versions": "153.120"} for name in ("a", "b", "c")]
    new = [{**old[0], "versions": "153.128"}, old[1]]
    assert [item.name for item in prerequisites.find_collation_changes("d", old, new)] == ["a", "c"]


def test_pg_upgrade_errors_are_extracted() -> None:
    said = (
        "Performing Consistency Checks\n-----\nChecking cluster versions            ok\nWARNING:  collation\n"
        "Your installation contains x.\nFailure, exiting\n"
    )
    assert prerequisites.parse_pg_upgrade_errors(said) == "Your installation contains x."


SHARED = {"base/5/16384": DataFile("base/5/16384", 0, 8192)}


def test_files_are_shared_by_their_inodes() -> None:
    new = [DataFile("base/5/20000", 7, 8192), DataFile("base/5/1259", 8, 8192)]
    assert hard_links.find_hard_links(new, [DataFile("base/5/16384", 7, 8192), DataFile("base/5/1259", 9, 8192)]) == {
        "base/5/20000": DataFile("base/5/16384", 7, 8192)
    }


@pytest.mark.parametrize(("size", "fits"), [(0, True), (8192, True), (16384, False), (None, False)])
def test_replica_file_must_not_be_larger_than_the_primarys(size: int | None, fits: bool) -> None:
    here = {} if size is None else {"base/5/16384": size}
    if fits:
        assert hard_links.plan_replica_hard_links(SHARED, (), here) == {"base/5/16384": "base/5/16384"}
    else:
        with pytest.raises(OperationError, match="base/5/16384"):
            hard_links.plan_replica_hard_links(SHARED, (), here)


def test_a_replica_has_no_rows_of_unlogged_tables_and_may_lack_maps() -> None:
    wanted = {
        path: DataFile(path, 0, 8192)
        for path in ("base/5/16384", "base/5/16384.1", "base/5/16390_fsm", "base/5/16390_vm")
    }
    assert hard_links.plan_replica_hard_links(wanted, {"base/5/16384_init"}, {}) == {}


STATES = st.sampled_from(stages.ORDER).flatmap(
    lambda mark: st.fixed_dictionaries(
        {
            "reached": st.just(mark),
            "old": st.just("15"),
            "new": st.just("17"),
            "shares": st.booleans(),
            "late": st.booleans(),
        }
    )
)


@given(STATES)
def test_unsafe_rollback_and_cleanup_are_rejected(state: dict[str, Any]) -> None:
    written = state["reached"] in (stages.OPEN, stages.DONE)
    for refuse, does in (
        (stages.require_safe_rollback, written),
        (stages.require_upgrade_finished, state["reached"] != stages.DONE),
    ):
        if does:
            with pytest.raises(OperationError):
                refuse(state)
        else:
            refuse(state)


@given(STATES)
def test_logical_upgrade_can_roll_back_after_writes_if_the_loss_is_accepted(state: dict[str, Any]) -> None:
    copy = {**state, "way": stages.LOGICAL, "shares": False}
    stages.require_safe_rollback(copy, [stages.ACCEPT_LOST_WRITES])
    assert stages.is_old_data_intact(copy)
    assert stages.is_step_pending("back", copy)
    if stages.has_reached_stage(state, stages.OPEN):
        with pytest.raises(OperationError, match="accept: writes"):
            stages.require_safe_rollback(copy)
        with pytest.raises(OperationError, match="restore the last pre-upgrade backup"):
            stages.require_safe_rollback(state, [stages.ACCEPT_LOST_WRITES])


@given(STATES, st.sampled_from(["prepare", "stop", "upgrade", "link", "start", "sort", "open", "statistics", "done"]))
def test_finished_upgrade_allows_only_a_new_one(state: dict[str, Any], step: str) -> None:
    if state["reached"] == stages.DONE:
        assert stages.is_step_pending(step, state) == (step == "prepare")
    elif step in ("statistics", "done"):
        assert stages.is_step_pending(step, state)


@given(STATES)
def test_only_intact_old_data_can_lead_a_rollback(state: dict[str, Any]) -> None:
    started = stages.has_reached_stage(state, stages.STARTED)
    assert stages.has_rollback_data(state) == (not state["late"] and not (started and state["shares"]))


def test_other_versions_are_rejected_once_a_server_has_stopped() -> None:
    stages.require_same_versions({"reached": stages.PREPARED, "old": "15", "new": "17"}, "15", "18")
    with pytest.raises(OperationError, match="from PostgreSQL 15 to 17 is incomplete"):
        stages.require_same_versions({"reached": stages.STOPPING, "old": "15", "new": "17"}, "15", "18")


class FakeKeyStore(dict[str, str]):
    """Patroni's keys."""

    def get(self, name: str) -> Any:  # type: ignore[override]
        """Return an entry."""
        return SimpleNamespace(value=self[name]) if name in self else None

    def put(self, name: str, value: str) -> None:
        """Write a key."""
        self[name] = value

    def delete(self, name: str) -> None:
        """Delete a key."""
        self.pop(name, None)


def test_dynamic_configuration_is_kept_and_extended() -> None:
    dynamic = {"ttl": 41, "pause": True, "postgresql": {"parameters": {"work_mem": "7MB"}, "use_slots": True}}
    store = FakeKeyStore(
        config=json.dumps(dynamic), initialize="1", leader="n1", sync="{}", history="[]", failsafe="{}",
        status='{"optime": 99, "slots": {"n2": 98}, "retain_slots": ["n2"]}',
    )  # fmt: skip
    member = {"bootstrap": {"dcs": {"postgresql": {"parameters": {"work_mem": "3MB", "reserved_connections": 5}}}}}
    patroni_handover.replace_dcs_system_id(store, "2", member)
    assert store.pop("initialize") == "2"
    assert json.loads(store.pop("status")) == {"optime": 0, "retain_slots": ["n2"]}
    parameters = {"work_mem": "7MB", "reserved_connections": 5}
    assert json.loads(store.pop("config")) == {"ttl": 41, "postgresql": {"parameters": parameters, "use_slots": True}}
    assert not store


def test_blocked_server_admits_only_internal_users() -> None:
    rules = [
        "local all monitor peer map=holdfast",
        "local all postgres peer map=holdfast",
        "local all all scram-sha-256",
        "hostssl replication replicator 192.0.2.11/32 scram-sha-256 clientcert=verify-full",
        "hostssl all dumper 192.0.2.20/32 scram-sha-256",
        "hostssl all all 192.0.2.0/24 scram-sha-256",
    ]
    closed = patroni_handover.add_client_reject_rules({"name": "n1", "postgresql": {"pg_hba": rules, "bin_dir": "x"}})
    assert closed["postgresql"]["pg_hba"] == [
        rules[0],
        rules[1],
        rules[3],
        "local all all reject",
        "host all all all reject",
    ]
