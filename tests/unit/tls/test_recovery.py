# SPDX-License-Identifier: Apache-2.0
"""Test recovering a lost certificate directory from the hosts and then rotating to a new CA."""

from __future__ import annotations

import datetime
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import recovery
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.certificates import DesiredCertificate
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.recovery import recover_tls_directory
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.rotation import CertificateRotation
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.store import (
    CertificateStore,
    HostCertificates,
    IssuanceOptions,
)
from cryptography import x509

NOW = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
LATER = NOW + datetime.timedelta(hours=1)
DESIRED_STATES = {"etcd": DesiredCertificate("lab", "node1", ("node1",))}
CLIENTS = {"orderapp": DesiredCertificate("lab", "orderapp", (), ("client",))}


def build_options(now: datetime.datetime) -> IssuanceOptions:
    return IssuanceOptions("lab", now, 365, 30, 3650)


def provide(directory: Path, now: datetime.datetime = LATER) -> HostCertificates:
    return CertificateStore(str(directory), build_options(now), check_mode=False).ensure_certificates(
        "node1", DESIRED_STATES, CLIENTS
    )


def read_host_files(directory: Path) -> dict[str, str]:
    """What site.yml has placed on the host."""
    outcome = provide(directory, NOW)
    trust = {"ca.crt": outcome.internal_ca_pem or "", "both-ca.crt": outcome.combined_ca_pem or ""}
    return {**trust, **{f"{name}.pem": pem or "" for name, pem in outcome.pems.items()}}


def read_trusted(directory: Path) -> list[x509.Certificate]:
    return x509.load_pem_x509_certificates((directory / "ca.crt").read_bytes())


def test_certificates_are_kept_until_the_new_ca_is_trusted(tmp_path: Path) -> None:
    files = read_host_files(tmp_path / "lost")
    (old,) = read_trusted(tmp_path / "lost")
    directory = tmp_path / "new"
    assert recover_tls_directory(str(directory), "node1", files, build_options(LATER)) == [
        "hosts/node1/etcd.pem",
        "clients-ca.crt",
        "ca.crt",
    ]
    assert recover_tls_directory(str(directory), "node1", files, build_options(LATER)) == []

    def take(step: str) -> HostCertificates:
        rotation = CertificateRotation(str(directory), IssuanceOptions("lab", LATER, 365, 30, 3650), False)
        rotation.start_step(step)
        outcome = provide(directory)
        rotation.mark_step_verified(step)
        return outcome

    begun = take("begin")
    assert begun.issue_reasons == {}
    assert begun.pems["etcd"] == files["etcd.pem"]
    assert old in read_trusted(directory)
    assert len(read_trusted(directory)) == 2
    assert set(take("switch").issue_reasons) == {"etcd", "clients/orderapp"}
    take("finish")
    assert old not in read_trusted(directory)
    assert len(read_trusted(directory)) == 1
    assert provide(directory).issue_reasons == {}


@pytest.mark.parametrize("survived", range(9))
def test_killed_recovery_is_completed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, survived: int) -> None:
    files = read_host_files(tmp_path / "lost")
    directory = tmp_path / "new"
    write, left = recovery.write_file_atomically, [survived]

    def killed(path: str, content: bytes) -> None:
        if not left[0]:
            raise KeyboardInterrupt
        left[0] -= 1
        write(path, content)

    monkeypatch.setattr(recovery, "write_file_atomically", killed)
    with pytest.raises(KeyboardInterrupt):
        recover_tls_directory(str(directory), "node1", files, build_options(LATER))
    monkeypatch.setattr(recovery, "write_file_atomically", write)
    recover_tls_directory(str(directory), "node1", files, build_options(LATER))
    CertificateRotation(str(directory), IssuanceOptions("lab", LATER, 365, 30, 3650), False).start_step("begin")
    assert provide(directory).issue_reasons == {}
