# SPDX-License-Identifier: Apache-2.0
"""Test certificate revocation with OpenSSL across a rotation, and a second site that uses the first site's CA keys."""

from __future__ import annotations

import datetime
import shutil
import subprocess

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import AggregateError, OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.certificates import DesiredCertificate
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.revocation import parse_serial_numbers
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.rotation import CertificateRotation
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.store import CertificateStore, IssuanceOptions

NOW = datetime.datetime.now(datetime.UTC)
IN_USE = ("clients/app.crt", "hosts/node1/etcd.pem")


def provide(directory, check_mode=False, **terms):
    store = CertificateStore(str(directory), IssuanceOptions("lab", NOW, 365, 30, 3650, **terms), check_mode)
    return store.ensure_certificates(
        "node1",
        {"etcd": DesiredCertificate("lab", "node1")},
        {"app": DesiredCertificate("lab", "app", (), ("client",))},
    )


def openssl(directory, *words):
    done = subprocess.run(["openssl", *words], cwd=directory, capture_output=True, text=True, check=False)
    return (done.stdout + done.stderr).strip()


def verdict(directory, outcome, name):
    """Return what OpenSSL says with the flags that PostgreSQL and HAProxy set."""
    (directory / "trusted").write_text(outcome.combined_ca_pem + outcome.crl_pem)
    return openssl(directory, "verify", "-crl_check_all", "-CAfile", "trusted", name)


@pytest.fixture
def revoked(tmp_path):
    """The number of the client's certificate, of which somebody has the copy `lost`."""
    provide(tmp_path)
    shutil.copy(tmp_path / "clients/app.crt", tmp_path / "lost")
    return parse_serial_numbers([openssl(tmp_path, "x509", "-noout", "-serial", "-in", "lost").removeprefix("serial=")])


def test_revoked_certificate_is_rejected_and_replaced(tmp_path, revoked):
    planned = provide(tmp_path, check_mode=True, revoked_serials=revoked)
    outcome = provide(tmp_path, revoked_serials=revoked)
    assert set(planned.issue_reasons) == set(outcome.issue_reasons) == {"clients/app", "revoked.crl"}
    assert "certificate revoked" in verdict(tmp_path, outcome, "lost")
    assert [verdict(tmp_path, outcome, name) for name in IN_USE] == [f"{name}: OK" for name in IN_USE]


def test_keys_are_needed_only_if_the_list_changes(tmp_path, revoked):
    first = provide(tmp_path, revoked_serials=revoked)
    (tmp_path / "ca.key").unlink()
    again = provide(tmp_path, revoked_serials=revoked)
    assert (again.issue_reasons, again.crl_pem) == ({}, first.crl_pem)
    with pytest.raises(OperationError, match="the CA key is not available"):
        provide(tmp_path, revoked_serials=revoked | {7})


def test_every_rotation_step_has_the_crls_for_the_next_one(tmp_path, revoked):
    before = provide(tmp_path, revoked_serials=revoked)
    for step in ("begin", "switch", "finish"):
        rotation = CertificateRotation(str(tmp_path), IssuanceOptions("lab", NOW, 365, 30, 3650), check_mode=False)
        rotation.start_step(step)
        after = provide(tmp_path, revoked_serials=revoked)
        rotation.mark_step_verified(step)
        for outcome in (before, after):
            assert [verdict(tmp_path, outcome, name) for name in IN_USE] == [f"{name}: OK" for name in IN_USE]
            assert "verification failed" in verdict(tmp_path, outcome, "lost")
        before = after


@pytest.mark.parametrize("text", ["orderapp", "", "00", "serial=1F", "F" * 40])
def test_invalid_serial_number_is_rejected(text):
    with pytest.raises(AggregateError, match="Invalid serial number"):
        parse_serial_numbers(["0A:1f", text])


def test_second_site_receives_certificates_but_no_ca_keys(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    with pytest.raises(OperationError, match=r"does not contain ca\.crt"):
        provide(second, keys_dir=str(first))
    provide(first)
    with pytest.raises(OperationError, match="do not match those in tls_keys_dir"):
        provide(second, keys_dir=str(first))
    second.mkdir()
    for path in first.glob("*ca.crt"):
        shutil.copy(path, second)
    with pytest.raises(OperationError, match="tls_keys_dir"):
        provide(second)
    assert set(provide(second, keys_dir=str(first)).issue_reasons) == {"etcd", "clients/app"}
    assert openssl(second, "verify", "-CAfile", first / "ca.crt", "hosts/node1/etcd.pem").endswith(": OK")
    assert not list(second.glob("*.key"))
    assert provide(second).issue_reasons == {}
