# SPDX-License-Identifier: Apache-2.0
"""A host of release 0.2 that runs only Valkey or etcd is recognized by its certificate."""

from __future__ import annotations

import datetime
import subprocess
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.action._identify import READ_NAME
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import certificates


def read_name(root: Path, service: str, issuer: str) -> str:
    """Run the script on a host with one certificate. The CA was created for another cluster, as with a standby site."""
    key, now = certificates.make_key(), datetime.datetime.now(datetime.UTC)
    authority = certificates.Authority((certificates.make_authority("east", key, now, 1, issuer),), key)
    leaf = certificates.issue(certificates.DesiredState("west", "node1"), authority, now, 1)
    (root / f"{service}.pem").write_bytes(certificates.leaf_pem(leaf))
    script = READ_NAME.replace("/etc/", f"{root}/").format(tls=root)
    return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout


@pytest.mark.parametrize("service", ["valkey", "etcd"])
def test_certificate_names_the_cluster(tmp_path: Path, service: str) -> None:
    assert read_name(tmp_path, service, "persistence CA") == "cluster=west\n"


def test_organization_of_an_external_ca_is_not_a_cluster(tmp_path: Path) -> None:
    assert read_name(tmp_path, "valkey", "Issuing CA") == ""


def test_recorded_name_takes_precedence(tmp_path: Path) -> None:
    (tmp_path / "holdfast").mkdir()
    (tmp_path / "holdfast/cluster-name").write_text("orders\n")
    assert read_name(tmp_path, "valkey", "persistence CA") == "cluster=orders\n"
