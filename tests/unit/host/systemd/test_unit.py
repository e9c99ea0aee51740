# SPDX-License-Identifier: Apache-2.0
"""Planning the actions for a systemd unit."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.systemd import reconcile, unit_files
from ansible_collections.holdfast.persistence.plugins.module_utils.host.systemd.unit import (
    DesiredUnit,
    FileFingerprint,
    LoadedFileDigests,
    UnitPlan,
    UnitStatus,
    build_loaded_digests,
    exclude_overridden_drop_ins,
    find_paths_changed_since_load,
    has_unloaded_files,
    list_unit_file_names,
    parse_unit_status,
    plan_unit_actions,
)
from hypothesis import given
from hypothesis import strategies as st

CONFIG, PEM = "/etc/x.conf", "/etc/x.pem"
STARTED = 1000.0


def build_status(**changes):
    values = {
        "load_state": "loaded",
        "active_state": "active",
        "sub_state": "running",
        "unit_file_state": "enabled",
        "unit_type": "notify",
        "invocation_id": "i1",
        "started_at": STARTED,
        "can_reload": True,
    }
    return UnitStatus(**(values | changes))


def build_desired(**changes):
    return DesiredUnit(
        **({"name": "x.service", "enabled": True, "restart_on": (CONFIG,), "reload_on": (PEM,)} | changes)
    )


def build_file_states(config="c1", pem="p1", at=STARTED - 100):
    return {CONFIG: FileFingerprint(config, at), PEM: FileFingerprint(pem, at)}


LOADED = LoadedFileDigests("i1", {CONFIG: "c1", PEM: "p1"})

UNIT_FILE = "/usr/lib/systemd/system/x.service"

SHOW = """\
Type=notify
LoadState=loaded
ActiveState=active
SubState=running
UnitFileState=enabled
InactiveExitTimestampMonotonic=5000000
CanReload=yes
NeedDaemonReload=no
ConditionResult=yes
ConditionTimestampMonotonic=4999000
InvocationID=abc
LoadError=
FragmentPath=/usr/lib/systemd/system/x.service
DropInPaths=/etc/systemd/system/x.service.d/a.conf /etc/systemd/system/x.service.d/b.conf
"""


def test_status_is_read_from_systemctl_show():
    read = parse_unit_status(SHOW, realtime=2000.0, monotonic=105.0)
    assert read == UnitStatus(
        "loaded",
        "active",
        "running",
        "enabled",
        "notify",
        "abc",
        1900.0,
        can_reload=True,
        fragment=UNIT_FILE,
        drop_ins=("/etc/systemd/system/x.service.d/a.conf", "/etc/systemd/system/x.service.d/b.conf"),
    )


def test_status_of_a_unit_that_never_ran_has_no_start_and_no_failed_condition():
    text = "ActiveState=inactive\nConditionResult=no\nConditionTimestampMonotonic=0\nInactiveExitTimestampMonotonic=0\n"
    read = parse_unit_status(text, 2000.0, 105.0)
    assert read.started_at is None
    assert not read.condition_failed


def test_failed_start_condition_is_detected():
    assert parse_unit_status("ConditionResult=no\nConditionTimestampMonotonic=7\n", 1.0, 1.0).condition_failed


def test_first_start_enables_and_starts():
    plan = plan_unit_actions(
        build_desired(), build_status(active_state="inactive", unit_file_state="disabled"), build_file_states(), None
    )
    assert plan.actions == ("enable", "start")
    assert plan.has_changes


def test_running_with_the_files_on_disk_needs_nothing():
    assert plan_unit_actions(build_desired(), build_status(), build_file_states(at=STARTED + 5), LOADED).actions == ()


def test_without_a_record_files_older_than_the_start_count_as_loaded():
    assert plan_unit_actions(build_desired(), build_status(), build_file_states(), None).actions == ()


def test_without_a_record_a_file_changed_after_the_start_restarts():
    plan = plan_unit_actions(build_desired(), build_status(), build_file_states(at=STARTED + 1), None)
    assert plan.actions == ("restart",)


def test_record_of_another_invocation_is_ignored():
    assert (
        plan_unit_actions(build_desired(), build_status(invocation_id="i2"), build_file_states(), LOADED).actions == ()
    )
    assert plan_unit_actions(
        build_desired(), build_status(invocation_id="i2"), build_file_states(at=STARTED + 1), LOADED
    ).actions == ("restart",)


def test_changed_restart_file_restarts_even_if_its_time_is_old():
    plan = plan_unit_actions(build_desired(), build_status(), build_file_states(config="c2"), LOADED)
    assert plan.actions == ("restart",)
    assert plan.reasons == (f"{CONFIG} has changed since the unit loaded it",)


def test_only_a_reload_file_changed_reloads():
    assert plan_unit_actions(build_desired(), build_status(), build_file_states(pem="p2"), LOADED).actions == (
        "reload",
    )


def test_restart_and_reload_files_cause_one_restart_with_both_reasons():
    plan = plan_unit_actions(build_desired(), build_status(), build_file_states("c2", "p2"), LOADED)
    assert plan.actions == ("restart",)
    assert len(plan.reasons) == 2


def test_unit_without_reload_is_restarted():
    assert plan_unit_actions(
        build_desired(), build_status(can_reload=False), build_file_states(pem="p2"), LOADED
    ).actions == ("restart",)


def test_removed_file_is_a_change_only_if_it_was_loaded():
    gone = {PEM: FileFingerprint("p1", STARTED - 1)}
    assert plan_unit_actions(build_desired(), build_status(), gone, LOADED).actions == ("restart",)
    assert plan_unit_actions(build_desired(), build_status(), gone, None).actions == ()


def test_newly_listed_file_is_compared_by_time():
    record = LoadedFileDigests("i1", {CONFIG: "c1"})
    assert plan_unit_actions(build_desired(), build_status(), build_file_states(), record).actions == ()
    assert plan_unit_actions(build_desired(), build_status(), build_file_states(at=STARTED + 1), record).actions == (
        "reload",
    )


def test_pending_files_predict_the_action_in_check_mode():
    def actions(*pending, **changes):
        return plan_unit_actions(
            build_desired(pending=pending), build_status(**changes), build_file_states(), LOADED
        ).actions

    assert actions(CONFIG) == actions(PEM, CONFIG) == ("restart",)
    assert actions(PEM) == ("reload",)
    assert actions("/etc/of-another-unit.conf") == ()
    assert actions(CONFIG, active_state="inactive") == ("start",)
    assert plan_unit_actions(build_desired(pending=(PEM,)), build_status(), build_file_states(), LOADED).reasons == (
        f"{PEM} would change",
    )


class FakeUnitController:
    """Stands for systemd: keeps what it was asked to do, and says that the unit runs."""

    def __init__(self):
        self.asked = []

    def run_systemctl_action(self, action, no_block):
        self.asked.append(action)

    def run_restart_command(self, command):
        self.asked.append(command)

    def read_status(self):
        return build_status()


def test_restart_command_replaces_a_running_process():
    systemd, plan = FakeUnitController(), UnitPlan(("daemon_reload", "restart"), ())
    reconcile.apply_unit_plan(systemd, build_desired(restart_by=["take", "over"]), plan, build_status())
    assert systemd.asked == ["daemon_reload", ["take", "over"]]


def test_replaced_process_needs_no_further_restart(monkeypatch, tmp_path):
    config = tmp_path / "x.conf"
    config.write_text("new")
    systemd = FakeUnitController()
    monkeypatch.setattr(unit_files, "RECORDS", str(tmp_path / "records"))
    monkeypatch.setattr(reconcile, "UnitController", lambda _module, _name: systemd)
    monkeypatch.setattr(reconcile, "needs_daemon_reload", lambda _status, _name: False)
    options = {"name": "x.service", "restart_on": [str(config)], "restart_by": ["take", "over"]}
    module = SimpleNamespace(check_mode=False)
    assert reconcile.reconcile_unit(module, options)["changed"]
    assert not reconcile.reconcile_unit(module, options)["changed"]
    assert systemd.asked == [["take", "over"]]


@pytest.mark.parametrize("verb", ["enable", "disable"])
def test_daemon_reload_runs_once(verb):
    systemd = FakeUnitController()
    reconcile.apply_unit_plan(
        systemd, build_desired(restart_by=[]), UnitPlan(("daemon_reload", verb, "restart"), ()), build_status()
    )
    assert systemd.asked == [verb, "restart"]


def test_stopped_unit_ignores_the_restart_command():
    systemd, plan = FakeUnitController(), UnitPlan(("restart",), ())
    reconcile.apply_unit_plan(
        systemd, build_desired(restart_by=["take", "over"]), plan, build_status(active_state="activating")
    )
    assert systemd.asked == ["restart"]


def test_failed_unit_is_reset_before_its_start():
    plan = plan_unit_actions(build_desired(), build_status(active_state="failed"), build_file_states(), None)
    assert plan.actions == ("reset_failed", "start")


def test_start_in_progress_is_awaited_without_a_change():
    plan = plan_unit_actions(build_desired(), build_status(active_state="activating"), build_file_states(), LOADED)
    assert plan.actions == ("wait",)
    assert not plan.has_changes


def test_crash_loop_is_restarted_when_its_file_was_corrected():
    plan = plan_unit_actions(
        build_desired(),
        build_status(active_state="activating", sub_state="auto-restart"),
        build_file_states("c2"),
        LOADED,
    )
    assert plan.actions == ("reset_failed", "restart")


def test_changed_drop_in_reloads_the_manager_first():
    plan = plan_unit_actions(build_desired(), build_status(need_daemon_reload=True), build_file_states("c2"), LOADED)
    assert plan.actions == ("daemon_reload", "restart")


@pytest.mark.parametrize(
    ("fragments", "drop_ins", "unloaded"),
    [
        ([UNIT_FILE], ["/etc/x.d/a.conf"], False),
        ([UNIT_FILE], [], False),
        ([UNIT_FILE], ["/etc/x.d/a.conf", "/usr/x.d/a.conf"], False),
        ([UNIT_FILE], ["/etc/x.d/a.conf", "/etc/x.d/new.conf"], True),
        (["/etc/systemd/system/x.service", UNIT_FILE], ["/etc/x.d/a.conf"], True),
    ],
)
def test_unloaded_unit_files_are_detected(fragments, drop_ins, unloaded):
    loaded = build_status(fragment=UNIT_FILE, drop_ins=("/etc/x.d/a.conf",))
    assert has_unloaded_files(loaded, fragments, drop_ins) is unloaded


def test_unit_without_a_fragment_needs_no_daemon_reload():
    assert not has_unloaded_files(build_status(fragment=""), [UNIT_FILE], ["/etc/x.d/a.conf"])


def test_instances_include_their_template():
    assert list_unit_file_names("valkey-server@7001.service") == (
        "valkey-server@7001.service",
        "valkey-server@.service",
    )
    assert list_unit_file_names("etcd.service") == ("etcd.service",)
    assert exclude_overridden_drop_ins(["/etc/a.conf", "/run/a.conf", "/run/b.conf"]) == ["/etc/a.conf", "/run/b.conf"]


def test_stopped_and_disabled():
    off = build_desired(state="stopped", enabled=False)
    assert plan_unit_actions(off, build_status(), build_file_states("c2"), LOADED).actions == ("disable", "stop")
    assert (
        plan_unit_actions(off, build_status(active_state="inactive", unit_file_state="disabled"), {}, None).actions
        == ()
    )
    assert plan_unit_actions(off, build_status(active_state="failed", unit_file_state="static"), {}, None).actions == ()


def test_enablement_is_unchanged_unless_requested():
    assert (
        plan_unit_actions(
            build_desired(enabled=None), build_status(unit_file_state="disabled"), build_file_states(), LOADED
        ).actions
        == ()
    )


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"load_state": "masked"}, "masked"),
        ({"load_state": "bad-setting", "load_error": "org.x Bad"}, "org.x Bad"),
        ({"unit_file_state": "static"}, "cannot be enabled"),
    ],
)
def test_invalid_desired_state_is_rejected(changes, words):
    with pytest.raises(OperationError, match=words):
        plan_unit_actions(build_desired(), build_status(**changes), build_file_states(), None)


def test_masked_unit_may_stay_stopped():
    off = build_desired(state="stopped", enabled=False)
    assert plan_unit_actions(
        off, build_status(load_state="masked", active_state="inactive", unit_file_state="masked"), {}, None
    ) == (plan_unit_actions(off, build_status(active_state="inactive", unit_file_state="disabled"), {}, None))


def test_record_needs_an_invocation():
    assert build_loaded_digests(build_desired(), build_status(active_state="inactive"), build_file_states()) is None
    assert build_loaded_digests(build_desired(), build_status(invocation_id=""), build_file_states()) is None
    assert build_loaded_digests(build_desired(), build_status(), build_file_states()) == LOADED


def test_record_keeps_other_paths_of_the_same_invocation():
    only_config = build_desired(reload_on=())
    assert build_loaded_digests(only_config, build_status(), build_file_states("c2"), LOADED) == LoadedFileDigests(
        "i1", {CONFIG: "c2", PEM: "p1"}
    )
    assert build_loaded_digests(
        only_config, build_status(invocation_id="i2"), build_file_states(), LOADED
    ) == LoadedFileDigests("i2", {CONFIG: "c1"})


@pytest.mark.parametrize("text", ["", "{", "[]", '{"invocation_id": 1, "digests": {}}', '{"invocation_id": "a"}'])
def test_damaged_record_is_ignored(text):
    assert LoadedFileDigests.from_json(text) is None


digests = st.dictionaries(st.sampled_from([CONFIG, PEM]), st.sampled_from(["", "a", "b"]))


@given(st.text(max_size=8), st.dictionaries(st.text(), st.text()))
def test_record_survives_serialization(invocation, mapping):
    record = LoadedFileDigests(invocation, mapping)
    assert LoadedFileDigests.from_json(record.to_json()) == record


@given(digests, digests, st.floats(0, 2000), st.sampled_from(["active", "activating", "inactive", "failed"]))
def test_applied_plan_is_idempotent(found, loaded, changed_at, active):
    """Whatever was found: once the record is written, the second run has no action."""
    files = {path: FileFingerprint(digest, changed_at if digest else None) for path, digest in found.items()}
    first = plan_unit_actions(
        build_desired(), build_status(active_state=active), files, LoadedFileDigests("i1", loaded)
    )
    started = {"start", "restart"} & set(first.actions)
    after = build_status(invocation_id="i2" if started else "i1")
    assert (
        plan_unit_actions(build_desired(), after, files, build_loaded_digests(build_desired(), after, files)).actions
        == ()
    )


@given(digests, st.floats(0, 2000))
def test_only_requested_paths_are_reported(found, changed_at):
    files = {path: FileFingerprint(digest, changed_at) for path, digest in found.items()}
    assert set(find_paths_changed_since_load((PEM,), files, build_status(), None)) <= {PEM}
