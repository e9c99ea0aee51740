# SPDX-License-Identifier: Apache-2.0
"""However often a password rotation is interrupted, it ends with one new password for each secret and never drops the old one early."""

from __future__ import annotations

import itertools

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets.rotation import (
    list_weak_passwords,
    plan_secret_file_changes,
)
from hypothesis import given
from hypothesis import strategies as st

NAMES = ["admin", "backup", "orders", "from_inventory"]


def rotate(files: dict[str, str], selected: set[str], steps: tuple[str, ...], limit: int | None = None) -> None:
    """Apply at most `limit` changes of these steps."""
    planned = (change for step in steps for change in plan_secret_file_changes(step, NAMES, selected, set(files))[0])
    for verb, target, source in itertools.islice(planned, limit):
        if verb == "delete":
            del files[target]
        elif verb == "generate":
            assert target not in files
            files[target] = "new"
        else:
            files[target] = files.pop(source) if verb == "move" else files[source]


@given(st.sets(st.sampled_from(NAMES)), st.lists(st.integers(0, 9), max_size=4))
def test_interrupted_rotation_is_completed_by_the_next_run(selected: set[str], interruptions: list[int]) -> None:
    files = dict.fromkeys(NAMES[:3], "old")
    for limit in (*interruptions, None):
        rotate(files, selected, ("begin", "switch"), limit)
        assert all("old" in (files[name], files.get(f"{name}.previous")) for name in NAMES[:3])
    rotate(files, selected, ("finish",))
    assert files == {name: "new" if name in selected else "old" for name in NAMES[:3]}


def test_old_passwords_stay_until_the_new_ones_are_current() -> None:
    with pytest.raises(OperationError, match="orders are not active yet"):
        plan_secret_file_changes("finish", NAMES, NAMES, {"admin", "admin.previous", "orders", "orders.next"})


def test_an_unfinished_rotation_of_other_users_does_not_satisfy_a_request() -> None:
    files = dict.fromkeys(NAMES[:3], "old")
    rotate(files, {"admin", "backup"}, ("begin", "switch"))
    with pytest.raises(OperationError, match="does not include orders"):
        plan_secret_file_changes("begin", NAMES, {"admin", "orders"}, set(files))


def test_weak_passwords_are_named_and_never_shown():
    found = list_weak_passwords({
        "empty": "", "short": "hunter2", "name_of_it": "name_of_it", "well": "changeme12345", "same": "a" * 20,
        "line": "with a\nline break in it", "umlaut": "Käsebrötchen mit Ei", "good": "Zm9vYmFyYmF6cXV4MTIz",
        "space": "Zm9vYmFyYmF6cXV4MTIz ", "cluster_postgresql_rewind_password": "Käsebrötchen mit Ei",
    })  # fmt: skip
    assert [text.partition(":")[0] for text in found] == [
        "empty",
        "short",
        "name_of_it",
        "well",
        "same",
        "line",
        "space",
        "cluster_postgresql_rewind_password",
    ]
    assert "hunter2" not in "".join(found)
