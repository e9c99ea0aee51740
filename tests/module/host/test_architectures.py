# SPDX-License-Identifier: Apache-2.0
"""Debian's package indexes: whatever the collection installs on amd64 also exists for arm64."""

from __future__ import annotations

import lzma
import re
import urllib.request

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.extensions import CATALOG
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import role_specs
from support import ROOT
from support.downloads import download

pytestmark = pytest.mark.e2e_full
RELEASES = {name: release for name, release in role_specs.load_os_releases().items() if release["os"] == "debian"}
# Debian removes packages from its testing release while they have serious bugs. docs/install.md lists these.
REMOVED = {"forky": {"rclone"}}


def list_packages(codename: str, architecture: str) -> set[str]:
    """Return the names of the packages in a release, and in its backports if the collection uses them."""
    mirror = download(["bash", "-c", '. "$0" && archive debian', str(ROOT / "tools/lib.sh")])
    names: set[str] = set()
    for suite in (codename, *([f"{codename}-backports"] if RELEASES[codename].get("backports") else [])):
        url = f"{mirror}/dists/{suite}/main/binary-{architecture}/Packages.xz"
        with urllib.request.urlopen(url, timeout=120) as response:
            names.update(re.findall(r"(?m)^Package: (\S+)", lzma.decompress(response.read()).decode()))
    return names


@pytest.mark.parametrize("codename", RELEASES)
def test_packages_exist_for_arm64(codename: str) -> None:
    release = RELEASES[codename]
    required, optional = (
        {name.replace("VERSION", str(release["postgresql"])) for names in sets for name in names}
        for sets in (role_specs.load_package_sets(release).values(), (one.packages for one in CATALOG.values()))
    )
    available = list_packages(codename, "amd64")
    assert required - available <= REMOVED.get(codename, set())
    # Not every release has every extension.
    expected = (required | optional) & available
    assert sorted(expected - list_packages(codename, "arm64")) == []
