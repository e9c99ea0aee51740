# SPDX-License-Identifier: Apache-2.0
"""Comparing the desired and actual state of files."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files.state import (
    ActualFileState,
    DesiredFileState,
    compare_file_states,
    format_file_diff,
    parse_mode,
)

DESIRED = DesiredFileState("/etc/x", "a\nb\n", "root", "root", 0o644)
SAME = ActualFileState("file", b"a\nb\n", "root", "root", 0o644)


def test_nothing_to_do_for_an_equal_file():
    assert not compare_file_states(DESIRED, SAME)


def test_missing_file_is_written():
    difference = compare_file_states(DESIRED, ActualFileState())
    assert difference.needs_rewrite
    assert format_file_diff(DESIRED, ActualFileState(), difference).endswith(
        "--- /dev/null\n+++ /etc/x\n@@ -0,0 +1,2 @@\n+a\n+b\n"
    )


@pytest.mark.parametrize(
    ("found", "reason", "rewrite"),
    [
        (ActualFileState("file", b"a\n", "root", "root", 0o644), "content differs", True),
        (ActualFileState("file", b"a\nb\n", "etcd", "root", 0o644), "is owned by etcd:root, not root:root", False),
        (ActualFileState("file", b"a\nb\n", "root", "root", 0o600), "has mode 0600, not 0644", False),
        (ActualFileState("other", b"", "root", "root", 0o644), "content differs", True),
    ],
)
def test_each_difference_is_reported(found, reason, rewrite):
    difference = compare_file_states(DESIRED, found)
    assert difference.reasons == (reason,)
    assert difference.needs_rewrite is rewrite


def test_directory_is_never_replaced_by_a_file():
    assert compare_file_states(DESIRED, ActualFileState("directory")).blocker
    assert compare_file_states(DesiredFileState("/etc/x", None, "root", "root", 0o755), SAME).blocker


def test_directory_has_only_owner_and_mode():
    desired = DesiredFileState("/etc/x", None, "root", "root", 0o755)
    assert not compare_file_states(desired, ActualFileState("directory", b"", "root", "root", 0o755))
    assert compare_file_states(desired, ActualFileState()).needs_rewrite


def test_sensitive_content_never_shows():
    desired = DesiredFileState("/etc/key", "secret\n", "root", "root", 0o600, sensitive=True)
    found = ActualFileState("file", b"older\n", "root", "root", 0o600)
    assert format_file_diff(desired, found, compare_file_states(desired, found)) == "# /etc/key content differs\n"


def test_mode_is_octal_text():
    assert parse_mode("0640") == 0o640
    for wrong in ("", "rw-r--r--", "99999", "-1", "0999"):
        with pytest.raises(ValueError, match="octal"):
            parse_mode(wrong)
