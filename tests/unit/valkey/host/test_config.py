# SPDX-License-Identifier: Apache-2.0
"""Configuration text, live settings, and what lies between them."""

from __future__ import annotations

import re
import shlex

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import config
from hypothesis import given
from hypothesis import strategies as st

GIB = 1 << 30
names = st.from_regex(r"[a-z][a-z-]{2,20}[a-z]", fullmatch=True).filter(lambda name: name not in config.REPEATABLE)
values = st.text(st.characters(min_codepoint=32, max_codepoint=122), max_size=30)


def test_parse_reads_words_quotes_and_comments():
    text = '# a comment\n\nmaxmemory 2gb\n  Bind  127.0.0.1   ::1\nlogfile ""\ntls-protocols "TLSv1.2 TLSv1.3"\n'
    assert config.parse_config(text) == {
        "maxmemory": "2gb",
        "bind": "127.0.0.1 ::1",
        "logfile": "",
        "tls-protocols": "TLSv1.2 TLSv1.3",
    }


def test_later_lines_win_but_save_points_add_up_until_the_empty_one():
    text = "port 1\nport 2\nsave 900 1\nsave 300 10\n"
    assert config.parse_config(text) == {"port": "2", "save": "900 1 300 10"}
    assert config.parse_config(text + 'save ""\nsave 60 5\n')["save"] == "60 5"


def test_unclosed_quote_error_names_file_and_line():
    with pytest.raises(OperationError, match=r"x.conf, line 2: cannot parse 'dir \"/a'"):
        config.parse_config('port 0\ndir "/a\n', "x.conf")


@given(st.dictionaries(names, values))
def test_rendered_setting_round_trips(settings):
    text = config.render_instance_config("", 7001, settings)
    parsed = config.parse_config(text)
    assert {name: value.split() for name, value in parsed.items()} == {
        name: value.split() for name, value in settings.items()
    }


@pytest.mark.parametrize(
    ("value", "line"),
    [(True, "x yes"), (False, "x no"), (3, "x 3"), (None, 'x ""'), (["a", 1], "x a 1"), ('a"b', 'x "a\\"b"')],
)
def test_variable_values_are_converted_to_valkey_syntax(value, line):
    assert config.render_setting("x", value) == line
    assert shlex.split(line)[0] == "x"


def test_save_of_an_instance_replaces_the_shared_one():
    text = config.render_instance_config("save 900 1\nport {port}\nbus {bus_port}", 7002, {"save": "60 1"})
    assert config.parse_config(text) == {"save": "60 1", "port": "7002", "bus": "17002"}


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("2gb", 2 * GIB),
        ("1k", 1000),
        ("1KB", 1024),
        ("7", 7),
        ("5m", 5 * 10**6),
        ("10%", None),
        ("yes", None),
        ("", None),
    ],
)
def test_sizes_are_parsed(text, size):
    assert config.parse_size(text) == size


@pytest.mark.parametrize(
    ("name", "requested", "live", "expected"),
    [
        ("maxmemory", "2gb", "2147483648", True),
        ("maxmemory", "2gb", "2147483647", False),
        ("appendonly", "YES", "yes", True),
        ("dir", "/A", "/a", False),
        ("save", "900 1 300 10", "900 1 300 10", True),
        ("save", "", "", True),
        ("save", "", "900 1", False),
        ("client-output-buffer-limit", "replica 512mb 1mb 60", "normal 0 0 0 slave 536870912 1048576 60", True),
        ("client-output-buffer-limit", "replica 512mb 1mb 61", "normal 0 0 0 slave 536870912 1048576 60", False),
        ("notify-keyspace-events", "KEA", "AKE", True),
        ("notify-keyspace-events", "Kg$lshzxetd", "AK", True),
        ("notify-keyspace-events", "KEA", "K", False),
        ("unixsocketperm", "700", "700", True),
    ],
)
def test_equivalent_values_compare_equal(name, requested, live, expected):
    assert config.is_same_setting_value(name, requested, live) is expected


def test_plan_separates_runtime_changes_from_restarts():
    live = {"maxmemory": "1", "databases": "16", "hz": "50", "save": "900 1"}
    plan = config.plan_setting_changes(
        {"maxmemory": "2", "databases": "1", "save": "900 1"}, live, {"maxmemory": "1", "hz": "50"}, ["appenddirname"]
    )
    assert plan.live == {"maxmemory": "2"}
    assert plan.restart == ("appenddirname", "databases", "hz")
    assert plan.removed == ("appenddirname", "hz")


def test_a_removed_setting_that_never_took_effect_needs_no_restart():
    plan = config.plan_setting_changes({}, {"io-threads": "1"}, {"io-threads": "2"})
    assert (plan.live, plan.restart, plan.removed) == ({}, (), ())


def test_a_removed_setting_that_comes_back_needs_no_restart():
    plan = config.plan_setting_changes({"hz": "20"}, {"hz": "50"}, {}, ["hz"])
    assert (plan.live, plan.restart, plan.removed) == ({"hz": "20"}, (), ())


@pytest.mark.parametrize(("version", "restart"), [("8.0.1", True), ("8.1.1", True), ("9.1.2", False)])
def test_some_settings_are_live_in_newer_servers_only(version, restart):
    plan = config.plan_setting_changes({"io-threads": "2"}, {"io-threads": "1"}, {}, (), version)
    assert (plan.restart == ("io-threads",)) is restart
    assert ("io-threads" in plan.live) is not restart


@given(st.dictionaries(names, values), st.dictionaries(names, values))
def test_a_plan_is_empty_exactly_when_nothing_differs(requested, live):
    plan = config.plan_setting_changes(requested, live | requested, requested)
    assert not plan.live
    assert not plan.restart
    changed = {name: value + "x" for name, value in requested.items()}
    again = config.plan_setting_changes(changed, requested, requested)
    assert {*again.live, *again.restart} == set(requested)


@pytest.mark.parametrize(
    ("version", "text"),
    [
        ("8.1.1", "sigterm nosave\nuser x +ping"),
        ("9.0.0", "sigterm nosave failover\nuser x +ping +cluster|syncslots"),
        ("10.2", None),
    ],
)
def test_version_conditional_expands_only_on_later_versions(version, text):
    found = config.expand_version_conditionals(
        "sigterm nosave{since 9.0: failover}\nuser x +ping{since 9.0: +cluster|syncslots}", version
    )
    assert found == (text or config.expand_version_conditionals(found, version))
    assert "{" not in found


def test_version_conditional_is_omitted_for_an_unknown_version():
    assert config.expand_version_conditionals("a{since 9.0: b} {port}", "") == "a {port}"


def test_unknown_setting_has_a_suggestion():
    assert config.find_unknown_settings({"maxmemry": "1", "qqq": "1", "port": "1"}, {"maxmemory": "", "port": "0"}) == {
        "maxmemry": "maxmemory",
        "qqq": "",
    }


def test_memory_is_shared_equally_and_rounded_down():
    shares = config.allocate_maxmemory(10 * GIB, 0.5, {7001: None, 7002: None, 7003: GIB})
    assert shares == {7001: 2 * GIB, 7002: 2 * GIB, 7003: GIB}


@given(
    total=st.integers(GIB, 1 << 42),
    fraction=st.floats(0.1, 1),
    open_instances=st.integers(1, 6),
)
def test_shares_never_exceed_the_fraction(total, fraction, open_instances):
    fixed = dict.fromkeys(range(7001, 7001 + open_instances))
    try:
        shares = config.allocate_maxmemory(total, fraction, fixed)
    except OperationError:
        assert total * fraction / open_instances < 2 * (16 << 20)
        return
    assert sum(shares.values()) <= total * fraction
    assert set(map(type, shares.values())) == {int}


def test_memory_overcommit_is_rejected():
    with pytest.raises(OperationError, match="the host has only 1073741824"):
        config.allocate_maxmemory(GIB, 0.5, {7001: GIB, 7002: 1})
    with pytest.raises(OperationError, match="valkey_memory_fraction: only 0 bytes are left for the 1 instances"):
        config.allocate_maxmemory(GIB, 0.5, {7001: GIB, 7002: None})


@pytest.mark.parametrize("ports", [[7001, 7001], [7001, 17001], [80], [55536], [2000, 12000]])
def test_invalid_ports_are_rejected(ports):
    with pytest.raises(OperationError, match=re.escape("valkey_instances: port ")):
        config.validate_ports(ports)
    config.validate_ports([7001, 7002, 55535])


def test_instances_that_share_paths_are_rejected():
    config.check_distinct_paths({1: {"dir": "/a", "unixsocket": "/x"}, 2: {"dir": "/b", "unixsocket": "/y"}})
    with pytest.raises(OperationError, match=r"multiple instances use dir /a\. Include \{port\}"):
        config.check_distinct_paths({1: {"dir": "/a", "unixsocket": "/x"}, 2: {"dir": "/a", "unixsocket": "/y"}})


@pytest.mark.parametrize(
    ("message", "name"),
    [
        ("ERR CONFIG SET failed (possibly related to argument 'databases') - can't set immutable config", "databases"),
        ("ERR CONFIG SET failed (possibly related to argument 'dir') - can't set protected config", "dir"),
        ("ERR CONFIG SET failed (possibly related to argument 'hz') - argument couldn't be parsed", None),
    ],
)
def test_immutable_setting_error_is_recognized(message, name):
    assert config.parse_immutable_error(message) == name


def test_acl_is_shown_without_hashes_and_compared_by_user():
    old = f"user a on #{'0' * 64} ~*\nuser b on #{'1' * 64}\nuser off\n"
    new = f"user a on #{'2' * 64} ~*\nuser b on #{'1' * 64}\nuser c off\n"
    assert config.mask_acl_passwords(old) == "user a on #(hash) ~*\nuser b on #(hash)\nuser off\n"
    assert config.list_changed_users(old, new) == ["a", "c", "off"]


@pytest.mark.parametrize(("path", "restart"), [("cluster/nodes.conf", ()), ("other.conf", ("cluster-config-file",))])
def test_moving_nodes_conf_to_its_directory_needs_no_restart(path, restart):
    old = {"cluster-config-file": "nodes.conf"}
    assert config.plan_setting_changes(old, {"cluster-config-file": path}, old) == config.SettingsPlan({}, restart)


@pytest.mark.parametrize("live", ["Correct horse", "correct  horse"])
def test_replication_password_is_compared_exactly(live):
    assert not config.is_same_setting_value("primaryauth", "correct horse", live)
