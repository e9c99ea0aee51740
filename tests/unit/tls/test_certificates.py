# SPDX-License-Identifier: Apache-2.0
"""Deciding which certificates to issue, and issuing them."""

from __future__ import annotations

import dataclasses
import datetime
import os
import stat

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import AggregateError, OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.certificates import (
    CertificateAuthority,
    DesiredCertificate,
    LeafCertificate,
    create_ca_certificate,
    encode_certificates_pem,
    encode_key_der,
    encode_key_pem,
    encode_leaf_pem,
    find_reissue_reason,
    generate_private_key,
    issue_certificate,
    parse_ca,
    parse_leaf_certificate,
    validate_external_certificate,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.store import (
    CertificateStore,
    IssuanceOptions,
    load_external_certificates,
)
from cryptography import x509
from cryptography.hazmat.primitives.serialization import pkcs12
from cryptography.x509.oid import NameOID
from hypothesis import given, settings
from hypothesis import strategies as st

NOW = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
MONTH = datetime.timedelta(days=30)
DESIRED = DesiredCertificate("lab", "node1", ("node1", "198.18.0.11", "localhost", "::1"))
CLIENT = DesiredCertificate("lab", "", (), ("client",))
TERMS = IssuanceOptions("lab", NOW, days=365, renew_days=30, ca_days=3650)


def create_ca(days=3650):
    key = generate_private_key()
    return CertificateAuthority((create_ca_certificate("lab", key, NOW, days),), key)


CA = create_ca()


def test_issued_leaf_matches_the_request_and_survives_serialization():
    leaf = issue_certificate(DESIRED, CA, NOW, 365)
    assert find_reissue_reason(parse_leaf_certificate(encode_leaf_pem(leaf)), DESIRED, CA, NOW, MONTH) == ""


def test_client_certificate_of_etcd_has_no_common_name():
    certificate = issue_certificate(CLIENT, CA, NOW, 365).certificate
    assert certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME) == []
    assert certificate.subject.rfc4514_string() == "O=lab"


@pytest.mark.parametrize(
    ("changed", "reason"),
    [
        ({"common_name": "node2"}, "subject is 'CN=node1,O=lab'"),
        ({"organization": "other"}, "subject is 'CN=node1,O=lab'"),
        ({"names": (*DESIRED.names, "db.example")}, "is missing subject alternative names: db.example"),
        ({"names": ("node1", "198.18.0.11", "localhost")}, "has unexpected subject alternative names: ::1"),
        ({"usages": ("server",)}, "has unexpected key usages"),
    ],
)
def test_changed_desired_state_reissues_the_certificate(changed, reason):
    leaf = issue_certificate(DESIRED, CA, NOW, 365)
    assert find_reissue_reason(leaf, dataclasses.replace(DESIRED, **changed), CA, NOW, MONTH) == reason


def test_missing_usage_is_reported():
    leaf = issue_certificate(dataclasses.replace(DESIRED, usages=("client",)), CA, NOW, 365)
    assert find_reissue_reason(leaf, DESIRED, CA, NOW, MONTH) == "is not valid for server authentication"


def test_addresses_compare_in_their_normal_form():
    leaf = issue_certificate(dataclasses.replace(DESIRED, names=("0:0:0:0:0:0:0:1", "NODE1")), CA, NOW, 365)
    assert find_reissue_reason(leaf, dataclasses.replace(DESIRED, names=("::1", "node1")), CA, NOW, MONTH) == ""


def test_leaf_is_renewed_before_it_expires():
    leaf = issue_certificate(DESIRED, CA, NOW, 365)
    later = NOW + datetime.timedelta(days=335)
    assert find_reissue_reason(leaf, DESIRED, CA, later - datetime.timedelta(seconds=1), MONTH) == ""
    assert find_reissue_reason(leaf, DESIRED, CA, later, MONTH) == "expires at 2027-01-01 00:00 UTC"


def test_leaf_from_another_ca_is_replaced():
    leaf = issue_certificate(DESIRED, create_ca(), NOW, 365)
    assert find_reissue_reason(leaf, DESIRED, CA, NOW, MONTH) == "issued by a different CA"


def test_leaf_never_outlives_the_ca():
    short = create_ca(days=100)
    assert issue_certificate(DESIRED, short, NOW, 365).certificate.not_valid_after_utc == NOW + datetime.timedelta(
        days=100
    )


def test_mismatched_key_is_rejected():
    leaf = issue_certificate(DESIRED, CA, NOW, 365)
    pem = encode_key_pem(generate_private_key()) + encode_certificates_pem([leaf.certificate])
    with pytest.raises(OperationError, match="does not match"):
        parse_leaf_certificate(pem)


def test_key_from_another_ca_is_rejected():
    with pytest.raises(OperationError, match="does not match any of the CA certificates"):
        parse_ca(encode_certificates_pem(CA.certificates), encode_key_pem(generate_private_key()))


def test_ca_bundle_trusts_all_certificates_and_signs_with_the_one_matching_its_key():
    former, own = create_ca(), create_ca()
    both = CertificateAuthority((*former.certificates, *own.certificates), own.key)
    assert both.signing_certificate == own.certificates[0]
    assert find_reissue_reason(issue_certificate(DESIRED, former, NOW, 365), DESIRED, both, NOW, MONTH) == ""


def test_external_certificate_may_have_extra_names_but_not_missing_ones():
    more = dataclasses.replace(DESIRED, names=(*DESIRED.names, "db.example"), organization="another")
    leaf = issue_certificate(more, CA, NOW, 365)
    assert validate_external_certificate(leaf, DESIRED, CA, NOW) == []
    late = NOW + datetime.timedelta(days=400)
    desired = dataclasses.replace(DESIRED, names=("10.0.0.1",))
    problems = validate_external_certificate(leaf, desired, create_ca(), late)
    assert [" ".join(problem.split()[:2]) for problem in problems] == ["does not", "is only", "is missing"]
    assert "common name" in validate_external_certificate(leaf, CLIENT, CA, NOW)[0]


@settings(max_examples=20, deadline=None)
@given(
    st.lists(st.one_of(st.ip_addresses().map(str), st.from_regex(r"[a-z]{1,8}(\.[a-z]{1,8}){0,2}", fullmatch=True))),
    st.sampled_from([("server",), ("client",), ("server", "client")]),
    st.text("abcdef.-", max_size=80),
)
def test_new_certificate_needs_no_reissue(names, usages, common_name):
    desired = DesiredCertificate("lab", common_name, tuple(names), usages)
    leaf = parse_leaf_certificate(encode_leaf_pem(issue_certificate(desired, CA, NOW, 365)))
    assert find_reissue_reason(leaf, desired, CA, NOW, MONTH) == ""


def provide(directory, check_mode=False, terms=TERMS, desired_items=None):
    return CertificateStore(str(directory), terms, check_mode).ensure_certificates(
        "node1",
        desired_items or {"etcd": DESIRED, "etcd-client": CLIENT},
        {"app": DesiredCertificate("lab", "app", (), ("client",))},
    )


def test_store_issues_once(tmp_path):
    directory = tmp_path / "tls"
    first = provide(directory)
    assert list(first.issue_reasons) == ["clients-ca", "ca", "etcd", "etcd-client", "clients/app"]
    second = provide(directory)
    assert second.issue_reasons == {}
    assert (second.internal_ca_pem, second.pems) == (first.internal_ca_pem, first.pems)


def test_store_is_private(tmp_path):
    directory = tmp_path / "tls"
    provide(directory)
    for parent, _directories, files in os.walk(directory):
        assert stat.S_IMODE(os.stat(parent).st_mode) == 0o700
        assert {stat.S_IMODE(os.stat(os.path.join(parent, name)).st_mode) for name in files} <= {0o600}


def test_check_mode_reports_and_writes_nothing(tmp_path):
    directory = tmp_path / "tls"
    outcome = provide(directory, check_mode=True)
    assert list(outcome.issue_reasons) == ["clients-ca", "ca", "etcd", "etcd-client", "clients/app"]
    assert (outcome.internal_ca_pem, outcome.combined_ca_pem) == (None, None)
    assert outcome.pems == {"etcd": None, "etcd-client": None}
    assert not directory.exists()


@pytest.mark.parametrize(
    "lost", ["ca.crt", "clients-ca.key", "hosts/node1/etcd.pem", "clients/app.crt", "clients/app.key"]
)
def test_run_killed_between_two_files_is_completed(tmp_path, lost):
    provide(tmp_path)
    (tmp_path / lost).unlink()
    provide(tmp_path)
    assert provide(tmp_path).issue_reasons == {}


def test_ca_key_of_a_killed_first_run_is_reused(tmp_path):
    provide(tmp_path)
    key = (tmp_path / "ca.key").read_bytes()
    (tmp_path / "ca.crt").unlink()
    provide(tmp_path)
    assert (tmp_path / "ca.key").read_bytes() == key


def test_client_key_of_a_killed_run_is_replaced(tmp_path):
    provide(tmp_path)
    (tmp_path / "clients" / "app.key").write_bytes(encode_key_pem(generate_private_key()))
    assert list(provide(tmp_path).issue_reasons) == ["clients/app"]


def test_ca_key_is_required_only_to_issue_certificates(tmp_path):
    provide(tmp_path)
    (tmp_path / "ca.key").unlink()
    assert provide(tmp_path).issue_reasons == {}
    with pytest.raises(OperationError, match="Import it with"):
        provide(tmp_path, desired_items={"etcd": dataclasses.replace(DESIRED, common_name="node2")})


def test_expiring_ca_is_rejected_instead_of_causing_endless_renewals(tmp_path):
    with pytest.raises(OperationError, match="Create a new CA"):
        provide(tmp_path, terms=dataclasses.replace(TERMS, ca_days=20))


def test_renewal_period_longer_than_the_lifetime_is_rejected(tmp_path):
    with pytest.raises(OperationError, match="every run"):
        provide(tmp_path, terms=dataclasses.replace(TERMS, renew_days=365))


def test_every_problem_in_an_external_directory_is_reported(tmp_path):
    with pytest.raises(OperationError, match=r"ca\.crt is missing"):
        load_external_certificates(str(tmp_path), "node1", {"etcd": DESIRED}, NOW)
    provide(tmp_path)
    assert load_external_certificates(str(tmp_path), "node1", {"etcd": DESIRED}, NOW).issue_reasons == {}
    (tmp_path / "hosts" / "node1" / "etcd.pem").write_text("nothing")
    with pytest.raises(AggregateError) as error:
        load_external_certificates(str(tmp_path), "node1", {"etcd": DESIRED, "valkey": DESIRED}, NOW)
    assert len(error.value.problems) == 2


def test_leaf_can_be_verified_strictly():
    """Python 3.13 verifies with X509_STRICT: key identifiers and critical basic constraints must be there."""
    leaf = issue_certificate(DESIRED, CA, NOW, 365)
    assert isinstance(leaf, LeafCertificate)
    store = x509.verification.Store(list(CA.certificates))
    verifier = x509.verification.PolicyBuilder().store(store).time(NOW).build_server_verifier(x509.DNSName("node1"))
    assert verifier.verify(leaf.certificate, [])


def test_other_formats_are_renewed_with_the_certificate(tmp_path):
    def run(forms=("der", "pkcs12")):
        return CertificateStore(str(tmp_path), TERMS, check_mode=False).ensure_certificates(
            "node1", {}, {"app": DesiredCertificate("lab", "app", (), ("client",))}, {"app": forms}
        )

    def current():
        leaf = parse_leaf_certificate(
            (tmp_path / "clients/app.key").read_bytes() + (tmp_path / "clients/app.crt").read_bytes()
        )
        password = (tmp_path / "clients/app.p12.password").read_text().strip()
        found = pkcs12.load_pkcs12((tmp_path / "clients/app.p12").read_bytes(), password.encode())
        assert found.cert.certificate == leaf.certificate
        assert (tmp_path / "clients/app.der").read_bytes() == encode_key_der(leaf.key)
        return password

    assert set(run().issue_reasons) == {
        "ca",
        "clients-ca",
        "clients/app",
        "clients/app.der",
        "clients/app.p12",
        "clients/app.p12.password",
    }
    password = current()
    assert run().issue_reasons == {}
    (tmp_path / "clients/app.crt").unlink()
    assert set(run().issue_reasons) == {"clients/app", "clients/app.der", "clients/app.p12"}
    assert current() == password
