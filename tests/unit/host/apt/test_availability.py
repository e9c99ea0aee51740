# SPDX-License-Identifier: Apache-2.0
"""Parsing dpkg and apt output to determine which packages can be installed."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.host.apt.availability import (
    UnavailablePackage,
    find_first_apt_error,
    list_unavailable_packages,
    summarize_install_failure,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.apt.policy import parse_policy_versions
from hypothesis import given
from hypothesis import strategies as st

NAMES = st.lists(st.from_regex(r"[a-z][a-z0-9+.-]{1,12}", fullmatch=True), max_size=6)

# Debian testing on 2026-11-30: apt 3.1, no rclone; of a package that only others name apt knows no version.
POLICY = """zstd:
  Installed: (none)
  Candidate: 1.5.7+dfsg-3
  Version table:
     1.5.7+dfsg-3 500
        100 /var/lib/dpkg/status
keepalived:amd64:
  Installed: (none)
  Candidate: (none)
  Version table:
"""
UNMET = """Reading package lists...
Some packages could not be installed.
The following packages have unmet dependencies:
 patroni : Depends: python3 (< 3.14) but 3.14.2 is to be installed
           Recommends: iproute2 but it is not installable
E: Unable to correct problems, you have held broken packages.
"""


def test_virtual_and_unknown_packages_have_no_candidate() -> None:
    assert parse_policy_versions(POLICY, "Candidate") == {"zstd": "1.5.7+dfsg-3"}


@given(NAMES)
def test_every_candidate_is_found(known: list[str]) -> None:
    policy = "".join(f"{name}:\n  Installed: (none)\n  Candidate: 1.0-1\n" for name in known)
    assert parse_policy_versions(policy, "Candidate") == dict.fromkeys(known, "1.0-1")


def test_install_failure_is_summarized() -> None:
    assert summarize_install_failure(UNMET) == (
        "patroni : Depends: python3 (< 3.14) but 3.14.2 is to be installed; Recommends: iproute2 but it is not installable"
    )
    assert summarize_install_failure("E: Sub-process dpkg is gone\n") == "Sub-process dpkg is gone"
    assert summarize_install_failure("") == "apt-get reported no details"


def test_errors_take_precedence_over_warnings() -> None:
    text = "W: Failed to fetch http://192.0.2.1/x  Could not connect\nE: The repository is not signed.\n"
    assert find_first_apt_error(text) == "The repository is not signed."
    assert find_first_apt_error("Hit:1 http://192.0.2.1\n") == ""


def test_update_error_is_ignored_if_all_packages_are_available() -> None:
    assert list_unavailable_packages([], "Could not connect", "") == []
    assert list_unavailable_packages(["rclone"], "Could not connect", "") == [
        UnavailablePackage("rclone", "Could not connect")
    ]
    assert list_unavailable_packages([], "", "a : Depends: b") == [UnavailablePackage("", "a : Depends: b")]
