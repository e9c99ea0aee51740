# SPDX-License-Identifier: Apache-2.0
"""Test the order of the rotation steps, the files that each produces, and resuming an interrupted rotation."""

from __future__ import annotations

import contextlib
import datetime
import os

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.tls.endpoints import (
    HandshakeResult,
    ProbeResult,
    TlsEndpoint,
    find_endpoint_problem,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import rotation as rotation_module
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.certificates import (
    DesiredCertificate,
    has_matching_key,
    parse_ca,
    parse_leaf_certificate,
    parse_private_key,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.rotation import (
    CertificateRotation,
    issue_probe_certificates,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.rotation_steps import (
    STEPS,
    RotationState,
    find_step_order_error,
    mark_step_verified,
    start_step,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.store import CertificateStore, IssuanceOptions
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from hypothesis import given
from hypothesis import strategies as st
from support import ROOT
from support.yaml_files import read_yaml

NOW = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
LATER = NOW + datetime.timedelta(hours=1)
DESIRED_STATES = {
    "etcd": DesiredCertificate("lab", "node1", ("node1",)),
    "valkey": DesiredCertificate("lab", "node1", ("node1",)),
}
CLIENTS = {"orderapp": DesiredCertificate("lab", "orderapp", (), ("client",))}
FILES = ["ca.crt", "ca.key", "clients", "clients-ca.crt", "clients-ca.key", "hosts"]
states = st.one_of(
    st.just(RotationState()),
    st.builds(RotationState, st.sampled_from(STEPS), st.just(NOW), st.just(False)),
    st.builds(RotationState, st.sampled_from(("begin", "switch")), st.just(NOW), st.just(True)),
)


def provide(directory, now=LATER):
    return CertificateStore(
        str(directory), IssuanceOptions("lab", now, 365, 30, 3650), check_mode=False
    ).ensure_certificates("node1", DESIRED_STATES, CLIENTS)


def rotate(directory, now=LATER, check_mode=False):
    return CertificateRotation(str(directory), IssuanceOptions("lab", now, 365, 30, 3650), check_mode)


def get_issuer(pem, certificate):
    try:
        parse_leaf_certificate(pem.encode()).certificate.verify_directly_issued_by(certificate)
    except (ValueError, InvalidSignature):
        return False
    return True


def read_trusted(directory, name="ca"):
    return x509.load_pem_x509_certificates((directory / f"{name}.crt").read_bytes())


def client(directory):
    return b"".join((directory / "clients" / f"orderapp.{end}").read_bytes() for end in ("key", "crt")).decode()


def test_all_certificates_are_reissued_once(tmp_path):
    before = provide(tmp_path, NOW)
    rotate(tmp_path).start_step("leaves")
    during = provide(tmp_path)
    assert set(during.issue_reasons) == {"etcd", "valkey", "clients/orderapp"}
    assert during.internal_ca_pem == before.internal_ca_pem
    assert provide(tmp_path).issue_reasons == {}
    rotate(tmp_path).mark_step_verified("leaves")
    assert provide(tmp_path).issue_reasons == {}
    assert not (tmp_path / "rotation.json").exists()


def test_unfinished_rotation_does_not_satisfy_a_later_one(tmp_path):
    provide(tmp_path, NOW)
    for now in (LATER, LATER + datetime.timedelta(days=90)):
        rotate(tmp_path, now).start_step("leaves")
        assert set(provide(tmp_path, now).issue_reasons) == {"etcd", "valkey", "clients/orderapp"}


def test_ca_is_replaced_in_three_steps(tmp_path):
    provide(tmp_path, NOW)
    (old,) = read_trusted(tmp_path)
    (old_clients,) = read_trusted(tmp_path, "clients-ca")
    for step, count in (("begin", 2), ("switch", 2), ("finish", 1)):
        rotate(tmp_path).start_step(step)
        outcome = provide(tmp_path, LATER)
        assert len(read_trusted(tmp_path)) == len(read_trusted(tmp_path, "clients-ca")) == count
        assert outcome.combined_ca_pem == outcome.internal_ca_pem + (tmp_path / "clients-ca.crt").read_text()
        assert get_issuer(client(tmp_path), old_clients) == (step == "begin")
        assert outcome.internal_ca_pem == (tmp_path / "ca.crt").read_text()
        new = next((certificate for certificate in read_trusted(tmp_path) if certificate != old), None)
        assert get_issuer(outcome.pems["etcd"], old if step == "begin" else new)
        assert provide(tmp_path, LATER).issue_reasons == {}
        rotate(tmp_path).mark_step_verified(step)
    assert sorted(path.name for path in tmp_path.iterdir()) == FILES
    assert old not in read_trusted(tmp_path)
    assert old_clients not in read_trusted(tmp_path, "clients-ca")
    for name in ("ca", "clients-ca"):
        parse_ca((tmp_path / f"{name}.crt").read_bytes(), (tmp_path / f"{name}.key").read_bytes())


@pytest.mark.parametrize(
    "act", [provide, lambda directory: rotate(directory).start_step("begin")], ids=["provide", "rotate"]
)
def test_single_ca_layout_is_rejected_without_changes(tmp_path, act):
    provide(tmp_path, NOW)
    for end in ("key", "crt"):
        (tmp_path / f"clients-ca.{end}").unlink()
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    with pytest.raises(OperationError, match=r"single CA .* Run release 0\.3 \(commit 1dde22a7\) first"):
        act(tmp_path)
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before


def test_each_step_reissues_certificates(tmp_path):
    # Patroni reloads the trusted CAs only when its own certificate changes.
    provide(tmp_path, NOW)
    for hour, step in enumerate(("begin", "switch", "finish"), 1):
        now = NOW + datetime.timedelta(hours=hour)
        rotate(tmp_path, now).start_step(step)
        assert set(provide(tmp_path, now).issue_reasons) == {"etcd", "valkey", "clients/orderapp"}
        rotate(tmp_path).mark_step_verified(step)


def test_additional_operator_cas_remain_trusted(tmp_path):
    other = tmp_path / "other"
    provide(other, NOW)
    directory = tmp_path / "own"
    provide(directory, NOW)
    (foreign,) = read_trusted(other)
    with open(directory / "ca.crt", "ab") as stream:
        stream.write((other / "ca.crt").read_bytes())
    for step in ("begin", "switch", "finish"):
        rotate(directory).start_step(step)
        rotate(directory).mark_step_verified(step)
    assert foreign in read_trusted(directory)
    assert len(read_trusted(directory)) == 2


def test_servers_are_probed_with_the_new_and_old_cas(tmp_path):
    provide(tmp_path, NOW)
    (old,) = read_trusted(tmp_path)
    assert issue_probe_certificates(str(tmp_path), "lab", LATER) == {}
    rotate(tmp_path).start_step("begin")
    pems = issue_probe_certificates(str(tmp_path), "lab", LATER)
    assert list(pems) == ["trusted", "clients_trusted"]
    assert get_issuer(pems["trusted"], read_trusted(tmp_path)[1])
    assert get_issuer(pems["clients_trusted"], read_trusted(tmp_path, "clients-ca")[1])
    rotate(tmp_path).mark_step_verified("begin")
    rotate(tmp_path).start_step("switch")
    assert issue_probe_certificates(str(tmp_path), "lab", LATER) == {}
    rotate(tmp_path).mark_step_verified("switch")
    rotate(tmp_path).start_step("finish")
    pems = issue_probe_certificates(str(tmp_path), "lab", LATER)
    assert list(pems) == ["distrusted", "clients_distrusted"]
    assert get_issuer(pems["distrusted"], old)


class KilledError(Exception):
    """The process died."""


@pytest.mark.parametrize("step", ["begin", "switch", "finish"])
@pytest.mark.parametrize("writes", range(8))
def test_killed_step_is_resumed(tmp_path, monkeypatch, step, writes):
    provide(tmp_path)
    for before in ("begin", "switch", "finish"):
        if before == step:
            break
        rotate(tmp_path).start_step(before)
        rotate(tmp_path).mark_step_verified(before)
    left = [writes]

    def dying(real):
        def act(*arguments):
            if left[0] == 0:
                raise KilledError
            left[0] -= 1
            return real(*arguments)

        return act

    with monkeypatch.context() as patch:
        patch.setattr(rotation_module, "write_file_atomically", dying(rotation_module.write_file_atomically))
        patch.setattr(os, "replace", dying(os.replace))
        with contextlib.suppress(KilledError):
            rotate(tmp_path).start_step(step)
    # The directory must be consistent if site.yml runs at this point.
    provide(tmp_path, LATER)
    rotate(tmp_path).start_step(step)
    outcome = provide(tmp_path, LATER)
    rotate(tmp_path).mark_step_verified(step)
    ca = parse_ca((tmp_path / "ca.crt").read_bytes(), (tmp_path / "ca.key").read_bytes())
    assert get_issuer(outcome.pems["etcd"], ca.signing_certificate)
    assert len(ca.certificates) == (1 if step == "finish" else 2)
    assert len(read_trusted(tmp_path, "clients-ca")) == (1 if step == "finish" else 2)


def test_check_mode_touches_nothing(tmp_path):
    provide(tmp_path, NOW)
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    taken = rotate(tmp_path, check_mode=True).start_step("begin")
    assert "trust the new CA for clients" in taken
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before


def test_missing_key_is_rejected_before_any_change(tmp_path):
    provide(tmp_path, NOW)
    (tmp_path / "ca.key").unlink()
    with pytest.raises(OperationError, match=r"ca\.key is missing\. Restore it"):
        rotate(tmp_path).start_step("begin")
    assert not (tmp_path / "rotation.json").exists()


def test_old_key_is_kept_until_the_end(tmp_path):
    provide(tmp_path, NOW)
    old = parse_private_key((tmp_path / "ca.key").read_bytes())
    for step in ("begin", "switch"):
        rotate(tmp_path).start_step(step)
        rotate(tmp_path).mark_step_verified(step)
    assert has_matching_key(read_trusted(tmp_path)[0], parse_private_key((tmp_path / "ca.key.previous").read_bytes()))
    assert has_matching_key(read_trusted(tmp_path)[0], old)


@pytest.mark.parametrize(
    ("state", "step", "text"),
    [
        (
            RotationState(),
            "switch",
            "No CA rotation is in progress. Run the playbook with rotate_certificates_ca=begin first",
        ),
        (RotationState(), "finish", "Run the playbook with rotate_certificates_ca=switch first"),
        (RotationState("begin", NOW, False), "switch", "Rerun the playbook with rotate_certificates_ca=begin"),
        (RotationState("begin", NOW, True), "finish", "Run the playbook with rotate_certificates_ca=switch next"),
        (RotationState("switch", NOW, True), "leaves", "Run the playbook with rotate_certificates_ca=finish next"),
        (RotationState("leaves", NOW, False), "begin", "Rerun the playbook without rotate_certificates_ca"),
        (RotationState("finish", NOW, False), "begin", "Rerun the playbook with rotate_certificates_ca=finish"),
    ],
)
def test_steps_out_of_order_are_rejected_with_the_next_step(state, step, text):
    assert text in find_step_order_error(state, step)


@given(states, st.sampled_from(STEPS))
def test_every_step_is_rejected_or_makes_progress(state, step):
    if find_step_order_error(state, step):
        assert state.step != step
        return
    taken = start_step(state, step, LATER)
    assert taken.step == step
    assert find_step_order_error(taken, step) == ""
    assert RotationState.from_json(taken.to_json()) == taken
    assert mark_step_verified(taken).step == ("" if step in ("leaves", "finish") else step)


ENDPOINT = TlsEndpoint("PostgreSQL", "198.18.0.11", 5432, "/etc/ssl/holdfast/postgresql.pem", "postgresql")
GOOD = HandshakeResult("", "aa", True)


@pytest.mark.parametrize(
    ("seen", "text"),
    [
        (ProbeResult(GOOD), ""),
        (ProbeResult(HandshakeResult("refused")), "cannot connect with the cluster's certificate: refused"),
        (
            ProbeResult(HandshakeResult("", "bb", True)),
            "the server certificate does not match /etc/ssl/holdfast/postgresql.pem",
        ),
        (ProbeResult(HandshakeResult("", "aa", False)), "the server rejects the cluster's own certificate"),
        (ProbeResult(GOOD, trusted=GOOD), ""),
        (ProbeResult(GOOD, trusted=HandshakeResult("", "aa", False)), "the server does not trust the new CA yet"),
        (
            ProbeResult(GOOD, trusted=HandshakeResult("unknown ca")),
            "the server does not trust the new CA yet (unknown ca)",
        ),
        (ProbeResult(GOOD, distrusted=GOOD), "the server still trusts the old CA"),
        (ProbeResult(GOOD, distrusted=HandshakeResult("unknown ca")), ""),
    ],
)
def test_presented_and_accepted_certificates_are_checked(seen, text):
    assert find_endpoint_problem(ENDPOINT, "aa", seen) == text


def test_acceptance_is_ignored_if_the_server_requires_no_client_certificate():
    free = TlsEndpoint("PgBouncer", "198.18.0.11", 6432, "/x.pem", "postgresql", demands=False)
    assert find_endpoint_problem(free, "aa", ProbeResult(GOOD, distrusted=GOOD)) == ""


def test_client_certificates_can_have_a_shorter_lifetime(tmp_path):
    def provided(days):
        return CertificateStore(
            str(tmp_path), IssuanceOptions("lab", NOW, 365, 30, 3650, days), False
        ).ensure_certificates("node1", DESIRED_STATES, CLIENTS)

    with pytest.raises(OperationError, match="tls_client_days is 30"):
        provided(30)
    pems = provided(60).pems["etcd"], client(tmp_path)
    assert [(parse_leaf_certificate(pem.encode()).certificate.not_valid_after_utc - NOW).days for pem in pems] == [
        365,
        60,
    ]


@pytest.mark.parametrize("years", [0, 1, 44])
def test_default_certificates_outlast_the_last_run_by_five_years(tmp_path, years):
    defaults = read_yaml(ROOT / "roles/tls/defaults/main.yml")
    lifetimes = [defaults[f"tls_{name}"] for name in ("days", "renew_days", "ca_days", "client_days")]
    last_run = NOW + datetime.timedelta(days=366 * years)

    def run(now, *days):
        options = IssuanceOptions("lab", now, *days, revoked_serials=frozenset({1}))
        return CertificateStore(str(tmp_path), options, False).ensure_certificates("node1", DESIRED_STATES, CLIENTS)

    # The certificates of release 0.3 were valid for a year.
    run(NOW, 365, *lifetimes[1:])
    outcome = run(last_run, *lifetimes)
    texts = (outcome.combined_ca_pem, *outcome.pems.values(), client(tmp_path))
    ends = [one.not_valid_after_utc for text in texts for one in x509.load_pem_x509_certificates(text.encode())]
    ends.append(x509.load_pem_x509_crl(outcome.crl_pem.encode()).next_update_utc)
    assert min(ends) > last_run + datetime.timedelta(days=5 * 366)
    assert run(last_run, *lifetimes).issue_reasons == {}
