# SPDX-License-Identifier: Apache-2.0
"""What enters and leaves the secret store."""

from __future__ import annotations

import datetime

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets import rotation, store, transfer
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets.revisions import Revision
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import certificates
from cryptography.hazmat.primitives import serialization
from hypothesis import given
from hypothesis import strategies as st


def read_directory(directory):
    found = transfer.read_plain_files("orders", str(directory), str(directory / "tls"))
    return {name: content for name, (_path, content) in found.items()}


def test_exports_and_the_store_itself_are_not_imported(tmp_path):
    secrets = {"etcd_root": b"one", "tls/clients/app.key": b"two"}
    others = dict.fromkeys(("secrets.vault", ".gitignore", "export/etcd_root", "endpoints/app/ca.crt"), b"")
    store.write_files(tmp_path, secrets | others)
    assert read_directory(tmp_path) == secrets


def test_directory_of_two_clusters_is_not_imported(tmp_path):
    for cluster in ("orders", "billing"):
        key, now = certificates.generate_private_key(), datetime.datetime.now(datetime.UTC)
        pem = certificates.encode_certificates_pem([certificates.create_ca_certificate(cluster, key, now, 1)])
        assert len(read_directory(tmp_path)) == (cluster == "billing")
        store.write_files(tmp_path, {f"tls/hosts/{cluster}1/etcd.pem": pem})
    with pytest.raises(OperationError, match="also used by the cluster billing"):
        read_directory(tmp_path)


def test_ca_key_that_release_0_3_encrypted_is_imported(tmp_path, monkeypatch):
    key, protection = certificates.generate_private_key(), serialization.BestAvailableEncryption(b"right")
    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, protection)
    store.write_files(tmp_path, {"tls/ca.key": pem})
    monkeypatch.setenv(transfer.CA_PASSPHRASE, "right")
    assert read_directory(tmp_path) == {"tls/ca.key": certificates.encode_key_pem(key)}
    monkeypatch.setenv(transfer.CA_PASSPHRASE, "wrong")
    with pytest.raises(OperationError, match="Cannot decrypt"):
        read_directory(tmp_path)


def test_standby_takes_only_the_shared_secrets_and_drops_old_cas(tmp_path, monkeypatch):
    source = dict.fromkeys(("postgresql_replication", "tls/ca.key", "etcd_root", "tls/hosts/a/etcd.pem"), b"new")
    monkeypatch.setattr(store, "read_store_file", lambda _path: Revision("north", source))
    (tmp_path / store.FILE).touch()
    stored = dict.fromkeys(("tls/ca.key", "tls/ca.key.previous", "etcd_root"), b"old")
    expected = {"postgresql_replication": b"new", "tls/ca.key": b"new", "tls/ca.key.previous": None}
    assert transfer.plan_import("south", tmp_path / store.FILE, stored) == expected


def test_export_writes_what_differs_and_rejects_an_unknown_name(tmp_path):
    stored = {"tls/clients/app.key": b"key", "tls/ca.crt": b"ca", "etcd_root": b"password"}
    store.write_files(tmp_path, {"tls/ca.crt": b"ca"})
    assert transfer.plan_export(tmp_path, ["tls/*"], stored) == {"tls/clients/app.key": b"key"}
    with pytest.raises(OperationError, match=r"No secret matches etcd in secrets_export.*etcd_root"):
        transfer.plan_export(tmp_path, ["etcd"], stored)


@given(st.sampled_from(["", "generated"]), st.lists(st.sampled_from(["a", "b", "generated"]), min_size=1))
def test_every_earlier_value_of_a_supplied_password_is_remembered(generated, values):
    files = {"admin": f"{generated}\n"} if generated else {}
    for value in values:
        files |= rotation.plan_supplied_passwords({"admin": value}, files)
        assert rotation.plan_supplied_passwords({"admin": value}, files) == {}
    assert {generated, *values} - {""} == {values[-1], *files.get("admin.previous", "").split()}


def test_passphrase_and_ssh_key_in_the_secrets_directory_stay_there(tmp_path, monkeypatch):
    monkeypatch.setattr(store, "FILES", tmp_path / "store")
    files = {"etcd_root": b"one\n", "applications": b"a\nb\n", "passphrase": b"secret\n", "id_ed25519": b"BEGIN\nEND\n"}
    store.write_files(tmp_path / "secrets", files)
    state, _stale = transfer.add_plain_files(store.StoreState("orders", str(tmp_path / "secrets"), ()), "", [b"secret"])
    assert sorted(state.plain_files) == [str(tmp_path / "secrets" / name) for name in ("applications", "etcd_root")]
