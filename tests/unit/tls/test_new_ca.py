# SPDX-License-Identifier: Apache-2.0
"""Test that a CA is created only after the hosts have been inspected."""

from __future__ import annotations

from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.action._tls_files import load_or_issue_certificates
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError


def build_plan(directory: Path) -> dict[str, object]:
    """Return the plan of a host with one certificate."""
    element = {"service": "etcd", "common_name": "node1", "names": ["node1"], "usages": ["server"], "owner": "root"}
    tls = {
        "provider": "internal",
        "dir": str(directory),
        "certificates": [element],
        "clients": [],
        "formats": {},
        "days": 365,
        "renew_days": 30,
        "ca_days": 3650,
        "client_days": 0,
        "revoked": [],
        "keys_dir": "",
    }
    return {"name": "orders", "tls": tls}


def test_directory_not_matching_the_cluster_is_rejected_without_changes(tmp_path: Path) -> None:
    directory = tmp_path / "tls"
    with pytest.raises(
        OperationError, match=r"tls/ca.crt is missing. Only site.yml can create a CA.*runbooks/secrets-directory.md"
    ):
        load_or_issue_certificates(build_plan(directory), "node1", check_mode=False)
    assert not directory.exists()


def test_new_cluster_gets_a_ca_that_the_next_run_reuses(tmp_path: Path) -> None:
    made = load_or_issue_certificates(build_plan(tmp_path / "tls"), "node1", check_mode=False, may_create_ca=True)
    again = load_or_issue_certificates(build_plan(tmp_path / "tls"), "node1", check_mode=False)
    assert made.internal_ca_pem is not None
    assert (again.internal_ca_pem, again.issue_reasons) == (made.internal_ca_pem, {})


def test_check_mode_reports_certificates_and_creates_nothing(tmp_path: Path) -> None:
    found = load_or_issue_certificates(build_plan(tmp_path / "tls"), "node1", check_mode=True)
    assert set(found.issue_reasons) == {"ca", "clients-ca", "etcd"}
    assert not (tmp_path / "tls").exists()
