# SPDX-License-Identifier: Apache-2.0
"""The steps to a configuration on a made-up host, on which any step may be the last one before the run is killed."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field, replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import config_planner
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host.config import parse_config
from hypothesis import given
from hypothesis import strategies as st

ACL = "/etc/valkey/users.acl"
KEY = "/etc/holdfast/valkey.pem"
CONFIG = f"aclfile {ACL}\ndir /data/{{port}}\nunixsocket /run/{{port}}\ntls-cert-file {KEY}\n"
DEFAULTS = {"maxmemory-policy": "noeviction", "databases": "16", "timeout": "0"}
PORTS = (7001, 7002)


class KilledError(Exception):
    """The run ended here."""


def build_instance_configs(settings: dict[str, str]) -> list[config_planner.InstanceConfig]:
    options = [{"port": port, "maxmemory": "64mb", "settings": {}} for port in PORTS]
    found = config_planner.build_instance_templates(
        options,
        CONFIG,
        settings,
        ("replication", "staple"),
        memory=1 << 30,
        fraction=0.6,
        directory="/etc/valkey",
        version="9.1",
    )
    return [template.render("9.1") for template in found]


@dataclass
class FakeServer:
    """A running server and what is remembered of it, in files, and at hand in the run."""

    live: dict[str, str]
    users: str
    key: str
    removed: tuple[str, ...] = ()
    files: dict[str, str] = field(default_factory=dict)
    at_hand: dict[str, str] = field(default_factory=dict)


@dataclass
class FakeHost:
    """A host whose servers run with the first settings, and which shall have others."""

    files: dict[str, str]
    servers: dict[int, FakeServer]
    directories: set[str]
    left: int = 10_000

    def run(self, settings: dict[str, str], users: str) -> list[config_planner.ConfigStep]:
        """Run once; return the steps that changed anything."""
        wanted = build_instance_configs(settings)
        for server in self.servers.values():
            server.at_hand = dict(server.files)
        found = {desired.port: self.found(desired, users) for desired in wanted}
        changes = {desired.port: config_planner.plan_runtime_change(desired, found[desired.port]) for desired in wanted}
        todo = config_planner.plan_config_steps(wanted, found, changes, (self.files.get(ACL, ""), users))
        return [step for step in todo if self.do(step)]

    def found(self, desired: config_planner.InstanceConfig, users: str) -> config_planner.InstanceState:
        server = self.servers.get(desired.port)
        seen = None
        if server:
            stale = (KEY,) if server.files.get(KEY, server.key) != self.files[KEY] else ()
            known = server.files.get(ACL, server.users) == users and server.users == users
            seen = config_planner.RunningServerState(
                "9.1", dict(server.live), server.removed, stale=stale, acl_loaded=known
            )
        return config_planner.InstanceState(
            self.files.get(desired.path, ""), desired.settings["dir"] in self.directories, seen
        )

    def do(self, step: config_planner.ConfigStep) -> bool:
        self.left -= 1
        if self.left < 0:
            raise KilledError
        if step.action == config_planner.DIRECTORY:
            self.directories.add(step.path)
            return True
        if step.action == config_planner.WRITE:
            self.files[step.path] = step.text
            return True
        server = self.servers[step.port]
        if step.action == config_planner.LOAD_ACL:
            changed, server.users = server.users != self.files[ACL], self.files[ACL]
            return changed
        if step.action == config_planner.RECORD_ACL:
            server.at_hand[ACL] = step.text
        elif step.action == config_planner.RECORD_REMOVED:
            server.removed, server.files = step.names, dict(server.at_hand)
        elif step.action == config_planner.SET:
            server.live.update(step.settings)
            if "tls-cert-file" in step.settings:
                server.key = self.files[KEY]
            return True
        else:
            assert step.action == config_planner.RECORD_LOADED
            server.files = {**server.at_hand, KEY: self.files[KEY]}
        return False


def host(settings: dict[str, str], users: str, running: tuple[int, ...] = PORTS) -> FakeHost:
    """Return a host that has these settings, its key replaced since its servers started."""
    files = {desired.path: desired.text for desired in build_instance_configs(settings)}
    servers = {
        desired.port: FakeServer({**DEFAULTS, **desired.settings}, users, "old key")
        for desired in build_instance_configs(settings)
        if desired.port in running
    }
    return FakeHost({**files, ACL: users, KEY: "new key"}, servers, {f"/data/{port}" for port in PORTS})


SETTINGS = st.fixed_dictionaries(
    {},
    optional={
        "maxmemory-policy": st.sampled_from(["allkeys-lru", "volatile-ttl"]),
        "databases": st.sampled_from(["3", "4"]),
        "timeout": st.sampled_from(["1", "2"]),
    },
)


@given(
    SETTINGS,
    SETTINGS,
    st.sampled_from(["user a", "user b"]),
    st.sets(st.sampled_from(PORTS)),
    st.lists(st.integers(0, 12), max_size=5),
)
def test_run_killed_between_any_two_steps_converges(first, second, users, running, kills):
    killed, whole = (host(first, "user a", tuple(sorted(running))) for _host in range(2))
    whole.run(second, users)
    for after in kills:
        killed.left = after
        with contextlib.suppress(KilledError):
            killed.run(second, users)
    killed.left = 10_000
    killed.run(second, users)
    for one in (killed, whole):
        for server in one.servers.values():
            server.at_hand = {}
    assert killed == replace(whole, left=killed.left)
    assert killed.run(second, users) == [], "a second run changes nothing"


@given(SETTINGS, SETTINGS)
def test_runtime_settings_match_except_for_pending_restarts(first, second):
    found = host(first, "user a")
    found.run(second, "user a")
    for desired in build_instance_configs(second):
        server = found.servers[desired.port]
        change = config_planner.plan_runtime_change(desired, found.found(desired, "user a"))
        # A setting that left, and one that a server reads at its start only.
        started = {**DEFAULTS, **first}
        waits = {name for name in first if name not in second}
        waits |= {name for name in {"databases"} & set(second) if second[name] != started[name]}
        assert set(change.restart) == waits
        assert not change.live
        for name, value in second.items():
            assert server.live[name] == value or name in change.restart


def test_new_instances_get_directories_users_and_files_in_order():
    empty = FakeHost({KEY: "key"}, {}, set())
    verbs = [(step.action, step.path) for step in empty.run({}, "user a")]
    configs = [(config_planner.WRITE, f"/etc/valkey/valkey-{port}.conf") for port in PORTS]
    assert verbs == [
        *((config_planner.DIRECTORY, f"/data/{port}") for port in PORTS),
        (config_planner.WRITE, ACL),
        *configs,
    ]


def test_users_are_not_loaded_from_a_file_that_the_server_does_not_know_yet():
    found = host({}, "user a")
    for server in found.servers.values():
        server.live["aclfile"] = "/elsewhere"
    assert not [step for step in found.run({}, "user b") if step.action == config_planner.LOAD_ACL]


def test_unknown_setting_is_rejected_with_a_suggestion():
    found = host({}, "user a")
    with pytest.raises(
        OperationError, match=r"valkey 7001: .* does not support the setting timeoot. Did you mean timeout\?"
    ):
        found.run({"timeoot": "1"}, "user a")


@pytest.mark.parametrize(
    ("settings", "filled", "words"),
    [
        ({"cluster-databases": "3"}, (0, 2), None),
        (
            {"cluster-databases": "2"},
            (0, 2),
            "cluster-databases 2 is too low, because database 2 contains keys.*Set it to 3 or higher",
        ),
        ({}, (1,), "cluster-databases 1 is too low, because database 1 contains keys"),
        ({}, (0,), None),
        ({}, (), None),
    ],
)
def test_too_few_databases_are_rejected(settings, filled, words):
    [desired, _other] = build_instance_configs(settings)
    live = {**DEFAULTS, **desired.settings, "cluster-databases": "16", "cluster-enabled": "yes"}
    found = config_planner.InstanceState(
        desired.text,
        has_data_directory=True,
        server=config_planner.RunningServerState("9.1", live, used_databases=filled),
    )
    with pytest.raises(OperationError, match=words) if words else contextlib.nullcontext():
        config_planner.plan_runtime_change(desired, found)
    config_planner.plan_runtime_change(
        desired,
        replace(
            found,
            server=config_planner.RunningServerState("9.1", {**live, "cluster-enabled": "no"}, used_databases=filled),
        ),
    )


@pytest.mark.parametrize(
    ("config", "size", "words"),
    [
        (CONFIG.replace("dir /data/{port}\n", ""), "64mb", "config: directive dir is missing. Add the directive"),
        (CONFIG.replace("/data/{port}", "/data"), "64mb", "multiple instances use dir /data"),
        (CONFIG, "64 elephants", "valkey_instances, port 7001, maxmemory: '64 elephants' is not a valid size"),
    ],
)
def test_invalid_configuration_is_rejected(config, size, words):
    options = [{"port": port, "maxmemory": size, "settings": {}} for port in PORTS]
    with pytest.raises(OperationError, match=words):
        config_planner.build_instance_templates(
            options, config, {}, ("replication", "x"), memory=1 << 30, fraction=0.6, directory="/etc", version="9.1"
        )


def test_value_that_reads_back_differently_is_rejected():
    [desired, _other] = build_instance_configs({"timeout": "1"})
    config_planner.verify_applied_settings(desired, ["timeout"], {"timeout": "1"})
    with pytest.raises(OperationError, match="timeout is '0' after CONFIG SET to '1'"):
        config_planner.verify_applied_settings(desired, ["timeout"], {"timeout": "0"})


def test_diffs_hold_no_secret_and_name_users_whose_password_changed():
    old, new = (f"user a on #{digit * 64} ~*\n" for digit in "12")
    shown = config_planner.build_file_diff(config_planner.ConfigStep(config_planner.WRITE, 7001, ACL, old, new))
    assert shown["after"] == shown["before"] + "# new passwords: a\n"
    assert "1" * 64 not in str(shown) and "2" * 64 not in str(shown)
    [desired, _other] = build_instance_configs({})
    assert "staple" not in str(
        config_planner.build_file_diff(
            config_planner.ConfigStep(config_planner.WRITE, 7001, desired.path, "", desired.text)
        )
    )
    live = config_planner.build_runtime_diff(desired, {"primaryauth": "staple"}, {"primaryauth": "old-staple"}, [KEY])
    assert "staple" not in str(live) and f"# reloaded: {KEY}" in live["after"]


def test_acl_is_rendered_for_the_oldest_running_version():
    acl = "user a +get{since 9.0: +new}"
    assert config_planner.render_acl(acl, ["9.1", "8.1"], "9.1") == "user a +get"
    assert config_planner.render_acl(acl, [], "9.1") == "user a +get +new"


def test_rendered_settings_match_the_desired_state():
    for desired in build_instance_configs({"timeout": "1"}):
        assert parse_config(desired.text) == desired.settings
        assert desired.settings["primaryauth"] == "staple"
