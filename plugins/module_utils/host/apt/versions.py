# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Component versions and version-dependent features. No I/O.

Sources: the release notes of Patroni and pgBackRest.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

POSTGRESQL_MAJORS = ("15", "16", "17", "18", "19")
# The package of each component, and its oldest supported version.
PACKAGES = {
    "patroni": "patroni",
    "etcd": "etcd-server",
    "pgbouncer": "pgbouncer",
    "pgbackrest": "pgbackrest",
    "valkey": "valkey-server",
}
OLDEST = {"patroni": "3.0", "etcd": "3.4", "pgbouncer": "1.18", "pgbackrest": "2.45", "valkey": "8.0"}
# Older versions are known not to work with these PostgreSQL releases.
REQUIRED = {
    "16": {"pgbackrest": "2.46", "patroni": "3.2"},
    "17": {"pgbackrest": "2.53", "patroni": "4.0"},
    "18": {"pgbackrest": "2.55", "patroni": "4.0"},
    "19": {"pgbackrest": "2.59", "patroni": "4.0"},
}
_FEATURES = {"patroni": {"quorum": "4.0"}, "pgbackrest": {"block": "2.46", "sftp": "2.48", "prefer_standby": "2.54"}}


def is_version_at_least(version: str, minimum: str) -> bool:
    """Compare two dotted version numbers."""
    return tuple(map(int, version.split("."))) >= tuple(map(int, minimum.split(".")))


def parse_component_versions(packages: Mapping[str, str]) -> dict[str, str]:
    """Return MAJOR.MINOR of each component, given package versions by name (deb-version(7))."""
    found = {name: re.match(r"(?:\d+:)?(\d+\.\d+)", packages.get(package, "")) for name, package in PACKAGES.items()}
    return {name: match[1] for name, match in found.items() if match}


def detect_supported_features(component: str, version: str) -> dict[str, Any]:
    """Return the version of a component, and whether it has each optional feature."""
    return {
        "version": version,
        **{name: is_version_at_least(version, first) for name, first in _FEATURES.get(component, {}).items()},
    }


def find_outdated_components(found: Mapping[str, str], major: str) -> dict[str, str]:
    """Return the required version of each component that is too old for the collection or for a PostgreSQL release."""
    required = {**OLDEST, **REQUIRED.get(major, {})}
    return {name: required[name] for name, version in found.items() if not is_version_at_least(version, required[name])}


def select_postgresql_major(declared: str, recorded: str, default: str, *, installed: bool) -> str:
    """Return a host's major version. Once the recorded one is installed, only upgrade_postgresql.yml changes it."""
    return recorded if installed else declared or recorded or default
