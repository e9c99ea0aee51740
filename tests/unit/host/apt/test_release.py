# SPDX-License-Identifier: Apache-2.0
"""Switching package sources to another release."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.host.apt.release import rewrite_release_suites
from ansible_collections.holdfast.persistence.plugins.module_utils.host.apt.sources import (
    parse_deb822,
    parse_one_line_sources,
)
from hypothesis import given
from hypothesis import strategies as st

ONE_LINE = """\
# deb http://mirror.example/debian bookworm main
deb http://mirror.example/debian bookworm main non-free-firmware # bookworm
deb [arch=amd64 signed-by=/usr/share/keyrings/bookworm.gpg] http://mirror.example/debian bookworm-updates main
deb http://security.example/debian-security bookworm-security main
"""
DEB822 = """\
Types: deb
URIs: http://mirror.example/debian/bookworm
# bookworm is named here as well
Suites: bookworm bookworm-updates
 bookworm-backports
Components: main

Types: deb
URIs: http://old.example/debian
Suites: bookworm
Components: main
Enabled: no
"""


def test_one_line_sources_change_only_their_suites() -> None:
    moved = rewrite_release_suites(ONE_LINE, "/etc/apt/sources.list", "bookworm", "trixie")
    assert [source.suites for source in parse_one_line_sources(moved.text)] == [
        ("trixie",),
        ("trixie-updates",),
        ("trixie-security",),
    ]
    assert moved.text.startswith("# deb http://mirror.example/debian bookworm main\n")
    assert "keyrings/bookworm.gpg" in moved.text
    assert moved.third_party_suites == ()


def test_disabled_stanzas_and_other_fields_are_unchanged() -> None:
    moved = rewrite_release_suites(DEB822, "/etc/apt/sources.list.d/debian.sources", "bookworm", "trixie")
    (source,) = parse_deb822(moved.text)
    assert source.suites == ("trixie", "trixie-updates", "trixie-backports")
    assert source.uris == ("http://mirror.example/debian/bookworm",)
    assert moved.text.endswith("Suites: bookworm\nComponents: main\nEnabled: no\n")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("vendor.list", "deb https://vendor.example/apt bookworm-vendor main\n"),
        ("vendor.sources", "Types: deb\nURIs: https://vendor.example/apt\nSuites: bookworm-vendor\nComponents: main\n"),
    ],
)
def test_third_party_suites_are_reported_and_unchanged(name: str, text: str) -> None:
    moved = rewrite_release_suites(text, name, "bookworm", "trixie")
    assert (moved.text, moved.third_party_suites) == (text, ("bookworm-vendor",))


@given(st.sampled_from([("a.list", ONE_LINE), ("a.sources", DEB822)]), st.sampled_from(["trixie", "forky", "sid"]))
def test_switching_back_restores_the_original(file: tuple[str, str], release: str) -> None:
    name, text = file
    there = rewrite_release_suites(text, name, "bookworm", release)
    assert rewrite_release_suites(there.text, name, release, "bookworm").text == text
    assert rewrite_release_suites(there.text, name, "bookworm", release) == there
