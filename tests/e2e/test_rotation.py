# SPDX-License-Identifier: Apache-2.0
"""Certificates, the CA and passwords are rotated under load, without client errors."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from support import TLS, workload
from support.lab import Lab
from support.playbook import KILLS, create_seeded_random
from support.workload import (
    assert_check_passes,
    assert_healthy,
    assert_rejected,
    assert_unchanged,
    load_data,
    read_start_markers,
    read_trusted_cas,
    rotate_passwords,
    run_applications,
)

FIRST_CHANGE = "Prepare the new PostgreSQL and etcd passwords"
PASSWORDS = (
    *("postgresql_superuser", "postgresql_replication", "postgresql_rewind", "postgresql_dump"),
    *("postgresql_user_orderuser", "pgbouncer", "pgbouncer_console", "etcd_root", "etcd_patroni"),
    *("valkey_admin", "valkey_backup", "valkey_user_orderapp"),
)


def certificate_digests(lab: Lab) -> dict[str, str]:
    """Return the digest of every service certificate and key on every host."""
    return {
        f"{name} {line.split()[1]}": line.split()[0]
        for name, host in lab.hosts.items()
        for line in host.check_output(f"sha256sum {TLS}/*.pem").splitlines()
    }


def transitional_secrets(lab: Lab) -> list[Path]:
    """Return the files that exist only during a password rotation."""
    return [*lab.exported.glob("*.next"), *lab.exported.glob("*.previous")]


@pytest.mark.nondestructive
def test_invalid_input_is_rejected_before_any_change(lab: Lab) -> None:
    assert_rejected(lab, "rotate_certificates_ca=begin first", "rotate_certificates", rotate_certificates_ca="switch")
    weak = lab.secrets / "postgresql_superuser.next"
    weak.write_text("geheim\n")
    assert_rejected(lab, "a secret of 6 characters", "rotate_passwords", "--tags", "postgresql")
    assert transitional_secrets(lab) == []
    weak.unlink()


@pytest.mark.shared
def test_certificates_are_rotated_without_a_restart(lab: Lab) -> None:
    load_data(lab)
    before, processes = certificate_digests(lab), read_start_markers(lab)
    with run_applications(lab):
        lab.play("rotate_certificates")
    after = certificate_digests(lab)
    assert before.keys() == after.keys()
    assert all(before[name] != after[name] for name in before)
    assert read_start_markers(lab) == processes
    assert_healthy(lab)
    assert lab.play("site", "--tags=tls").changes == {}


@pytest.mark.shared
def test_ca_is_replaced_in_three_steps(lab: Lab) -> None:
    """Each step is interrupted and resumed. The test of a lost secrets directory runs them without interruption."""
    load_data(lab)
    random = create_seeded_random()
    for step, trusted in (("begin", 2), ("switch", 2), ("finish", 1)):
        before = read_trusted_cas(lab)
        with run_applications(lab):
            print(lab.interrupt(random.uniform(5, 25), "rotate_certificates", rotate_certificates_ca=step))
            lab.play("rotate_certificates", rotate_certificates_ca=step)
        after = read_trusted_cas(lab)
        assert len(after) == trusted, step
        if step == "finish":
            assert after == before[1:]
            files = ["ca.crt", "ca.key", "clients", "clients-ca.crt", "clients-ca.key", "hosts"]
            assert sorted(path.name for path in (lab.exported / "tls").iterdir()) == files
        if step == "switch":
            # site.yml must neither advance nor undo an unfinished rotation.
            assert_unchanged(lab)
        assert_healthy(lab)
    # check.yml warns about an unfinished rotation.
    assert_check_passes(lab)


@pytest.mark.shared
def test_passwords_are_rotated_without_a_restart(lab: Lab) -> None:
    """The rotation is interrupted and resumed. test_playbooks.py runs it without interruption."""
    load_data(lab)
    random = create_seeded_random()
    old, processes = {name: lab.secret(name) for name in PASSWORDS}, read_start_markers(lab)
    # A new connection can read a password just before it is replaced.
    with run_applications(lab, logins=False):
        for _kill in range(KILLS):
            print(lab.interrupt(random.uniform(0, 20), "rotate_passwords", after=FIRST_CHANGE))
        rotate_passwords(lab)
    assert [name for name in PASSWORDS if lab.secret(name) == old[name]] == []
    assert read_start_markers(lab) == processes
    with pytest.raises(psycopg.OperationalError):
        lab.connect(password=old["postgresql_user_orderuser"])
    assert_unchanged(lab)
    with run_applications(lab):
        lab.play("rotate_passwords", rotate_passwords_finish=True)
    assert transitional_secrets(lab) == []
    lab.backup.check_output("holdfast-backup now --engines logical,valkey")
    assert_unchanged(lab)
    assert_healthy(lab)


def test_secrets_are_recovered_after_the_passphrase_is_lost(lab: Lab, tmp_path: Path) -> None:
    """The applications keep working with their own copies of the passwords and certificates."""
    load_data(lab)
    (old,) = read_trusted_cas(lab)
    lost = Path(shutil.copytree(lab.exported, tmp_path / "lost"))
    workload.lose_passphrase(lab)
    clients = replace(lab, secrets=lost, directory=tmp_path)
    password = clients.secret("postgresql_user_orderuser")
    (tmp_path / "connection.env").write_text(f"PGUSER=orderuser\nPGPASSWORD={password}\n")
    with run_applications(clients):
        assert_rejected(lab, "No vault password opens", "site")
        assert_rejected(lab, "After a recovery, no certificate", "recover_secrets")
        lab.play("recover_secrets", confirm_recover_secrets=lab.cluster)
        lab.play("rotate_certificates", rotate_certificates_ca="begin")
        shutil.copy(lab.certificate_authority, lost / "tls/ca.crt")
    for name in ("postgresql_superuser", "postgresql_replication", "pgbouncer", "etcd_root", "valkey_admin"):
        assert lab.secret(name) == clients.secret(name)
    with run_applications(clients):
        lab.play("rotate_certificates", rotate_certificates_ca="switch")
    # Only the hashes of these two passwords can be recovered, and the workload needs the passwords.
    (known := tmp_path / "known").mkdir()
    for name in ("postgresql_user_orderuser", "valkey_user_orderapp"):
        shutil.copy(lost / name, known)
    lab.play("secrets", secrets_import=known, confirm_secrets=lab.cluster)
    with run_applications(lab):
        lab.play("rotate_certificates", rotate_certificates_ca="finish")
    assert old not in read_trusted_cas(lab)
    assert_unchanged(lab)
    assert_healthy(lab)
