# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Determine which certificates must be issued and why, and issue them. No file or clock access.

Everything is ECDSA P-256 (RFC 5480) with SHA-256. Leaf PEMs carry the private key (PKCS #8) and the certificate, in
this order, so that one file serves as both and can be replaced in one step.
"""

from __future__ import annotations

import datetime
import ipaddress
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, cast

from ...module_utils.errors import OperationError
from .common_name import COMMON_NAME_LIMIT, shorten_common_name

try:
    from cryptography import x509
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.serialization import pkcs12
    from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID
except ImportError as error:
    IMPORT_ERROR: ImportError | None = error
else:
    IMPORT_ERROR = None

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes

# Certificates are backdated to tolerate clock skew.
BACKDATE = datetime.timedelta(hours=1)


@dataclass(frozen=True)
class DesiredCertificate:
    """The desired state of a leaf certificate. common_name may be empty. names contains both DNS names and IP addresses."""

    organization: str
    common_name: str = ""
    names: tuple[str, ...] = ()
    usages: tuple[str, ...] = ("server", "client")


@dataclass(frozen=True)
class LeafCertificate:
    """A private key with its certificate and intermediate chain."""

    key: CertificateIssuerPrivateKeyTypes
    certificate: x509.Certificate
    chain: tuple[x509.Certificate, ...] = ()


@dataclass(frozen=True)
class CertificateAuthority:
    """A cluster CA with all of its trusted certificates. key is None if it is stored elsewhere."""

    certificates: tuple[x509.Certificate, ...]
    key: CertificateIssuerPrivateKeyTypes | None = None

    @property
    def signing_certificate(self) -> x509.Certificate:
        """The certificate that matches the key, or the first certificate if there is no key."""
        if self.key is None:
            return self.certificates[0]
        for certificate in self.certificates:
            if has_matching_key(certificate, self.key):
                return certificate
        raise OperationError("the CA key does not match any of the CA certificates")


def split_dns_names_and_ips(names: Iterable[str]) -> tuple[frozenset[str], frozenset[str]]:
    """Return (DNS names, normalized IP addresses).

    The `dns:` prefix forces a DNS name, because some clients match IP addresses only against DNS names.
    """
    hosts, addresses = set(), set()
    for name in names:
        if name.startswith("dns:"):
            hosts.add(name.removeprefix("dns:").lower())
            continue
        try:
            addresses.add(str(ipaddress.ip_address(name)))
        except ValueError:
            hosts.add(name.lower())
    return frozenset(hosts), frozenset(addresses)


def parse_leaf_certificate(pem: bytes) -> LeafCertificate:
    """Parse a PEM file containing a key and certificates. Raises OperationError."""
    key = parse_private_key(pem)
    try:
        first, *chain = x509.load_pem_x509_certificates(pem)
    except (ValueError, TypeError) as error:
        raise OperationError(f"the file contains no readable certificate ({error})") from error
    if not has_matching_key(first, key):
        raise OperationError("the private key does not match the first certificate")
    return LeafCertificate(key, first, tuple(chain))


def read_subject_organizations(pem: bytes) -> set[str]:
    """Return the organizations in the subject of a PEM file's first certificate. Raises ValueError."""
    subject = x509.load_pem_x509_certificates(pem)[0].subject
    return {str(attribute.value) for attribute in subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)}


def parse_ca(certificates: bytes, key: bytes | None) -> CertificateAuthority:
    """Parse PEM-encoded CA certificates and an optional key. Raises OperationError."""
    try:
        loaded = tuple(x509.load_pem_x509_certificates(certificates))
        private = parse_private_key(key) if key is not None else None
    except (ValueError, OperationError) as error:
        raise OperationError(f"the CA cannot be read ({error})") from error
    ca = CertificateAuthority(loaded, private)
    _signing = ca.signing_certificate  # raises if the key matches none of the certificates
    return ca


def find_reissue_reason(
    leaf: LeafCertificate,
    desired: DesiredCertificate,
    ca: CertificateAuthority,
    now: datetime.datetime,
    renew_before: datetime.timedelta,
    *,
    since: datetime.datetime | None = None,
) -> str:
    """Return the reason for reissuing a leaf certificate, or an empty string if it is up to date.

    since is the start time of the current rotation. A certificate that expires together with its CA is not renewed early.
    """
    certificate = leaf.certificate
    if not _has_trusted_chain(leaf, ca):
        return "issued by a different CA"
    if since is not None and ca.key is not None and not _is_issuer(ca.signing_certificate, certificate):
        return "issued by the CA that is being replaced"
    if since is not None and certificate.not_valid_before_utc + BACKDATE < since:
        return f"issued before the rotation started at {since:%Y-%m-%d %H:%M:%S} UTC"
    expires = certificate.not_valid_after_utc
    if expires - renew_before <= now and (expires <= now or expires < ca.signing_certificate.not_valid_after_utc):
        return f"expires at {expires:%Y-%m-%d %H:%M} UTC"
    if certificate.subject != _build_subject(desired):
        return f"subject is {certificate.subject.rfc4514_string()!r}"
    return find_san_and_usage_mismatches(leaf, desired, exact=True)


def find_san_and_usage_mismatches(leaf: LeafCertificate, desired: DesiredCertificate, exact: bool) -> str:
    """Describe any names or key usages missing from a certificate. If exact is true, also report extra ones."""
    found_names, found_addresses = _get_alternative_names(leaf.certificate)
    names, addresses = split_dns_names_and_ips(desired.names)
    missing = sorted((names - found_names) | (addresses - found_addresses))
    if missing:
        return f"is missing subject alternative names: {', '.join(missing)}"
    extra = sorted((found_names - names) | (found_addresses - addresses))
    if exact and extra:
        return f"has unexpected subject alternative names: {', '.join(extra)}"
    found_usages = _get_extended_key_usages(leaf.certificate)
    lacking = [usage for usage in desired.usages if _to_usage_oid(usage) not in found_usages]
    if lacking:
        return f"is not valid for {' and '.join(lacking)} authentication"
    if exact and len(found_usages) > len(desired.usages):
        return "has unexpected key usages"
    return ""


def validate_external_certificate(
    leaf: LeafCertificate, desired: DesiredCertificate, ca: CertificateAuthority, now: datetime.datetime
) -> list[str]:
    """Return all problems that make a certificate from an external CA unusable."""
    certificate = leaf.certificate
    problems = []
    if not _has_trusted_chain(leaf, ca):
        problems.append("does not chain to a certificate in ca.crt")
    if not certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc:
        problems.append(
            f"is only valid from {certificate.not_valid_before_utc:%Y-%m-%d %H:%M} "
            f"to {certificate.not_valid_after_utc:%Y-%m-%d %H:%M} UTC"
        )
    if not desired.common_name and certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME):
        problems.append("has a common name, which etcd's JSON gateway does not accept in client certificates")
    use = find_san_and_usage_mismatches(leaf, desired, exact=False)
    return [*problems, use] if use else problems


def parse_private_key(pem: bytes, passphrase: bytes | None = None) -> CertificateIssuerPrivateKeyTypes:
    """Parse a PEM-encoded private key. Raises OperationError."""
    try:
        key = serialization.load_pem_private_key(pem, password=passphrase)
    except (ValueError, TypeError) as error:
        raise OperationError(f"the file contains no readable private key ({error})") from error
    if not hasattr(key, "sign"):
        raise OperationError("the private key is for key exchange and cannot be used for signing")
    return cast("CertificateIssuerPrivateKeyTypes", key)


def generate_private_key() -> ec.EllipticCurvePrivateKey:
    """Return a new private key."""
    return ec.generate_private_key(ec.SECP256R1())


def create_ca_certificate(
    organization: str, key, now: datetime.datetime, days: int, kind: str = "persistence CA"
) -> x509.Certificate:
    """Return a self-signed CA certificate that is valid for `days` and can issue only leaf certificates.

    kind is appended to the common name to distinguish the CAs.
    """
    title = f" {kind}"
    name = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization[:COMMON_NAME_LIMIT]),
            x509.NameAttribute(NameOID.COMMON_NAME, organization[: COMMON_NAME_LIMIT - len(title)] + title),
        ]
    )
    end = now + datetime.timedelta(days=days)
    return _create_x509_builder(name, name, key.public_key(), now, end, is_ca=True).sign(key, hashes.SHA256())


def issue_certificate(
    desired: DesiredCertificate, ca: CertificateAuthority, now: datetime.datetime, days: int
) -> LeafCertificate:
    """Return a new key and certificate. The certificate never outlives the CA.

    Raises OperationError if the CA key is not available.
    """
    if ca.key is None:
        raise OperationError("the CA key is not available")
    issuer = ca.signing_certificate
    key = generate_private_key()
    end = min(now + datetime.timedelta(days=days), issuer.not_valid_after_utc)
    hosts, addresses = split_dns_names_and_ips(desired.names)
    alternatives: list[x509.GeneralName] = [x509.DNSName(name) for name in sorted(hosts)]
    alternatives += [x509.IPAddress(ipaddress.ip_address(address)) for address in sorted(addresses)]
    builder = (
        _create_x509_builder(_build_subject(desired), issuer.subject, key.public_key(), now, end, is_ca=False)
        .add_extension(x509.ExtendedKeyUsage([_to_usage_oid(name) for name in desired.usages]), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(ca.key.public_key()),
            critical=False,
        )
    )
    if alternatives:
        builder = builder.add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
    return LeafCertificate(key, builder.sign(ca.key, hashes.SHA256()))


def merge_trusted_certificates(*cas: CertificateAuthority) -> tuple[x509.Certificate, ...]:
    """Return the trusted certificates of all given CAs, without duplicates."""
    return tuple(dict.fromkeys(certificate for one in cas for certificate in one.certificates))


def has_matching_key(certificate: x509.Certificate, key) -> bool:
    """Return whether a certificate matches a private key."""
    return bool(certificate.public_key() == key.public_key())


def encode_key_pem(key) -> bytes:
    """Return the key as unencrypted PKCS #8 PEM."""
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def encode_key_der(key) -> bytes:
    """Return the key as unencrypted PKCS #8 DER, for pgjdbc."""
    return key.private_bytes(
        serialization.Encoding.DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def encode_pkcs12(leaf: LeafCertificate, ca: CertificateAuthority, password: str) -> bytes:
    """Return the key, certificate and CA certificates as PKCS #12. Java keystores require a password."""
    protection = serialization.BestAvailableEncryption(password.encode())
    return pkcs12.serialize_key_and_certificates(
        b"client",
        cast("pkcs12.PKCS12PrivateKeyTypes", leaf.key),
        leaf.certificate,
        [*leaf.chain, *ca.certificates],
        protection,
    )


def is_pkcs12_current(content: bytes, leaf: LeafCertificate, ca: CertificateAuthority, password: str) -> bool:
    """Return whether a PKCS #12 file contains the given key, certificate and CA certificates."""
    try:
        found = pkcs12.load_pkcs12(content, password.encode())
    except ValueError:
        return False
    others = [each.certificate for each in found.additional_certs]
    return (
        found.key is not None
        and encode_key_der(found.key) == encode_key_der(leaf.key)
        and found.cert is not None
        and found.cert.certificate == leaf.certificate
        and all(certificate in others for certificate in ca.certificates)
    )


def encode_certificates_pem(certificates: Sequence[x509.Certificate]) -> bytes:
    """Return the certificates as PEM."""
    return b"".join(certificate.public_bytes(serialization.Encoding.PEM) for certificate in certificates)


def encode_leaf_pem(leaf: LeafCertificate) -> bytes:
    """Return the key, certificate and chain as a single PEM file."""
    return encode_key_pem(leaf.key) + encode_certificates_pem([leaf.certificate, *leaf.chain])


def _create_x509_builder(subject, issuer, public_key, start, end, *, is_ca: bool) -> x509.CertificateBuilder:
    usage = x509.KeyUsage(
        digital_signature=not is_ca,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_ca,
        crl_sign=is_ca,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(public_key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(start - BACKDATE)
        .not_valid_after(end)
        .add_extension(x509.BasicConstraints(ca=is_ca, path_length=0 if is_ca else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
    )


def _build_subject(desired: DesiredCertificate) -> x509.Name:
    attributes = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, desired.organization[:COMMON_NAME_LIMIT])]
    if desired.common_name:
        attributes.append(x509.NameAttribute(NameOID.COMMON_NAME, shorten_common_name(desired.common_name)))
    return x509.Name(attributes)


def _get_alternative_names(certificate: x509.Certificate) -> tuple[frozenset[str], frozenset[str]]:
    try:
        found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return frozenset(), frozenset()
    hosts = found.get_values_for_type(x509.DNSName)
    addresses = found.get_values_for_type(x509.IPAddress)
    return frozenset(name.lower() for name in hosts), frozenset(str(address) for address in addresses)


def _to_usage_oid(name: str) -> x509.ObjectIdentifier:
    return {"server": ExtendedKeyUsageOID.SERVER_AUTH, "client": ExtendedKeyUsageOID.CLIENT_AUTH}[name]


def _get_extended_key_usages(certificate: x509.Certificate) -> list[x509.ObjectIdentifier]:
    try:
        return list(certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value)
    except x509.ExtensionNotFound:
        return []


def _has_trusted_chain(leaf: LeafCertificate, ca: CertificateAuthority) -> bool:
    """Return whether the leaf chains to a trusted certificate. Validity dates are checked elsewhere."""
    current = leaf.certificate
    for intermediate in leaf.chain:
        if any(_is_issuer(trusted, current) for trusted in ca.certificates):
            return True
        if not _is_issuer(intermediate, current):
            return False
        current = intermediate
    return any(_is_issuer(trusted, current) for trusted in ca.certificates)


def _is_issuer(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except (ValueError, TypeError, InvalidSignature):
        return False
    return True
