# SPDX-License-Identifier: Apache-2.0
"""Planning changes to etcd users and roles."""

from __future__ import annotations

import base64

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.auth import (
    ROOT,
    AuthState,
    DesiredUser,
    build_prefix_permission,
    parse_permissions,
    plan_auth_changes,
)
from hypothesis import given
from hypothesis import strategies as st

RIGHT = build_prefix_permission("/service/lab/", "readwrite")
PATRONI = DesiredUser("patroni", "secret", (RIGHT,))
DONE = AuthState(
    is_enabled=True,
    users={ROOT: (ROOT,), "patroni": ("patroni",)},
    roles={ROOT: (), "patroni": (RIGHT,)},
    users_with_valid_password=frozenset({ROOT, "patroni"}),
)


def describe_steps(state, users=(PATRONI,)):
    return [step.description for step in plan_auth_changes("root-secret", users, state)]


def test_prefix_ends_after_its_last_key():
    assert base64.b64decode(RIGHT.range_end) == b"/service/lab0"
    assert base64.b64decode(build_prefix_permission("a\x7f", "read").range_end) == b"a\x80"


@pytest.mark.parametrize(("path", "kind"), [("", "read"), ("/a", "admin")])
def test_invalid_permissions_are_rejected(path, kind):
    with pytest.raises(ValueError, match="permission"):
        build_prefix_permission(path, kind)


@given(st.text(min_size=1).filter(lambda text: text.isascii()), st.text(max_size=20))
def test_prefix_covers_exactly_the_keys_that_begin_with_it(path, rest):
    right = build_prefix_permission(path, "read")
    low, high = base64.b64decode(right.key), base64.b64decode(right.range_end)
    assert low <= (path + rest).encode() < high
    assert not low <= path[:-1].encode() < high


def test_empty_cluster_enables_authentication_last():
    assert describe_steps(AuthState()) == [
        "add role root",
        "add user root",
        "grant role root to user root",
        "add role patroni",
        "grant READWRITE on /service/lab/* to role patroni",
        "add user patroni",
        "grant role patroni to user patroni",
        "enable authentication",
    ]


def test_configured_cluster_needs_no_change():
    assert describe_steps(DONE) == []


def test_interrupted_run_resets_unverifiable_passwords():
    state = AuthState(users={ROOT: (ROOT,), "patroni": ("patroni",)}, roles=DONE.roles)
    assert describe_steps(state) == [
        "change the password of user root",
        "change the password of user patroni",
        "enable authentication",
    ]


def test_wrong_password_and_permissions_are_corrected():
    state = AuthState(
        is_enabled=True,
        users={ROOT: (ROOT,), "patroni": ("root",)},
        roles={ROOT: (), "patroni": (build_prefix_permission("/", "readwrite"),)},
        users_with_valid_password=frozenset({ROOT}),
    )
    assert describe_steps(state) == [
        "revoke READWRITE on /* from role patroni",
        "grant READWRITE on /service/lab/* to role patroni",
        "change the password of user patroni",
        "grant role patroni to user patroni",
        "revoke role root from user patroni",
    ]


def test_steps_never_show_a_secret():
    assert "secret" not in repr(plan_auth_changes("root-secret", [PATRONI], AuthState()))
    assert "secret" not in repr(PATRONI)


def test_omitted_permission_type_means_read():
    assert parse_permissions({"perm": [{"key": "YQ==", "range_end": "Yg=="}]}) == (
        build_prefix_permission("a", "read"),
    )
    assert parse_permissions({}) == ()


def test_root_password_changes_last():
    state = AuthState(is_enabled=True, users=DONE.users, roles=DONE.roles)
    assert describe_steps(state) == ["change the password of user patroni", "change the password of user root"]


def test_absent_users_are_removed_with_their_roles():
    users = {**DONE.users, "patroni-rotating": ("patroni-rotating",)}
    roles = {**DONE.roles, "patroni-rotating": (RIGHT,)}
    state = AuthState(
        is_enabled=True, users=users, roles=roles, users_with_valid_password=DONE.users_with_valid_password
    )
    steps = plan_auth_changes("root-secret", [PATRONI], state, ["patroni-rotating"])
    assert [step.description for step in steps] == ["remove user patroni-rotating", "remove role patroni-rotating"]
    assert plan_auth_changes("root-secret", [PATRONI], DONE, ["patroni-rotating"]) == []
    assert describe_steps(state) == []
