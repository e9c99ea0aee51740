# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Certificate revocation lists (RFC 5280, section 5). No I/O.

Once a server loads any CRL, OpenSSL rejects every certificate whose CA has a missing or expired CRL.
Each trusted CA therefore gets a CRL with the same validity period as the CA.
"""

from __future__ import annotations

import contextlib
import datetime
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from ...module_utils.errors import AggregateError, OperationError
from .certificates import BACKDATE, has_matching_key

# Import failures are reported through certificates.IMPORT_ERROR.
with contextlib.suppress(ImportError):
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization

FILE = "revoked.crl"
_CRL_BLOCK = re.compile(rb"-----BEGIN X509 CRL-----.+?-----END X509 CRL-----", re.DOTALL)
_SERIAL = re.compile(r"0*[1-9a-f][0-9a-f]{0,38}|[1-7][0-9a-f]{39}", re.IGNORECASE)


def parse_serial_numbers(texts: Sequence[str]) -> frozenset[int]:
    """Parse the hexadecimal serial numbers in tls_revoked, with or without colons. Raises OperationError."""
    wrong = [text for text in texts if not _SERIAL.fullmatch(text.replace(":", ""))]
    if wrong:
        allowed = "Use the value that `openssl x509 -noout -serial -in FILE` prints after the equals sign."
        raise AggregateError([f"Invalid serial number {text!r} in tls_revoked. {allowed}" for text in wrong])
    return frozenset(int(text.replace(":", ""), 16) for text in texts)


def build_crls(
    found: bytes,
    cas: Iterable[x509.Certificate],
    revoked: frozenset[int],
    keys: Callable[[], Iterable[Any]],
    now: datetime.datetime,
) -> bytes:
    """Return a PEM file with one CRL per CA.

    found is the existing file, whose up-to-date CRLs are reused. keys returns the available private keys and is called only if needed.
    Raises OperationError if a required CA key is missing.
    """
    current = [one for one in _parse_crls(found) if {entry.serial_number for entry in one} == revoked]
    crls = [_find_crl(ca, current) or _sign_crl(ca, revoked, keys(), now) for ca in cas]
    return b"".join(one.public_bytes(serialization.Encoding.PEM) for one in crls)


def _parse_crls(pem: bytes) -> list[x509.CertificateRevocationList]:
    """Return the CRLs in a PEM file. A corrupt file counts as empty, because the CRLs can be regenerated."""
    try:
        return [x509.load_pem_x509_crl(block) for block in _CRL_BLOCK.findall(pem)]
    except ValueError:
        return []


def _find_crl(ca: Any, known: Iterable[x509.CertificateRevocationList]) -> x509.CertificateRevocationList | None:
    return next((one for one in known if one.is_signature_valid(ca.public_key())), None)


def _sign_crl(
    ca: x509.Certificate, revoked: frozenset[int], keys: Iterable[Any], now: datetime.datetime
) -> x509.CertificateRevocationList:
    key = next((key for key in keys if has_matching_key(ca, key)), None)
    if key is None:
        name = ca.subject.rfc4514_string()
        remedy = "Provide the CA key for this run. If it is lost, clear tls_revoked until the CA has been replaced."
        raise OperationError(f"tls_revoked requires a CRL signed by {name}, but the CA key is not available. {remedy}")
    builder = (
        x509.CertificateRevocationListBuilder()
        .issuer_name(ca.subject)
        .last_update(ca.not_valid_before_utc)
        .next_update(ca.not_valid_after_utc)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False)
    )
    for number in sorted(revoked):
        entry = x509.RevokedCertificateBuilder().serial_number(number).revocation_date(now - BACKDATE)
        builder = builder.add_revoked_certificate(entry.build())
    return builder.sign(key, hashes.SHA256())
