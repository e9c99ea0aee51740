# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Lists of revoked certificates (RFC 5280, section 5). No I/O.

Once a server has one list, OpenSSL refuses every certificate whose authority has none, or has one that ran out.
So each trusted authority gets a list, which is valid for as long as the authority.
"""

from __future__ import annotations

import contextlib
import datetime
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from ...module_utils.refusal import Refusals
from .certificates import BACKDATE, belongs

# certificates.IMPORT_ERROR tells the user.
with contextlib.suppress(ImportError):
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization

FILE = "revoked.crl"
_LIST = re.compile(rb"-----BEGIN X509 CRL-----.+?-----END X509 CRL-----", re.DOTALL)
_SERIAL = re.compile(r"0*[1-9a-f][0-9a-f]{0,38}|[1-7][0-9a-f]{39}", re.IGNORECASE)


def serial_numbers(texts: Sequence[str]) -> frozenset[int]:
    """Return the numbers of tls_revoked, which are hexadecimal, with or without colons. Raises Refusals."""
    wrong = [text for text in texts if not _SERIAL.fullmatch(text.replace(":", ""))]
    if wrong:
        allowed = "allowed are serial numbers: take what `openssl x509 -noout -serial -in FILE` prints after the ="
        raise Refusals([f"tls_revoked has {text!r}; {allowed}" for text in wrong])
    return frozenset(int(text.replace(":", ""), 16) for text in texts)


def lists(
    found: bytes,
    authorities: Iterable[x509.Certificate],
    revoked: frozenset[int],
    keys: Callable[[], Iterable[Any]],
    now: datetime.datetime,
) -> bytes:
    """Return the PEM of one list for each authority.

    Parameters: found, the PEM so far, whose lists stay if they are right; keys, gives the private keys at hand, if one is needed.
    Raises Refusals if an authority's key is needed and missing.
    """
    right = [one for one in _read(found) if {entry.serial_number for entry in one} == revoked]
    made = [_of(authority, right) or _sign(authority, revoked, keys(), now) for authority in authorities]
    return b"".join(one.public_bytes(serialization.Encoding.PEM) for one in made)


def _read(pem: bytes) -> list[x509.CertificateRevocationList]:
    """Return the lists of a PEM; none if it is damaged, as all can be signed anew."""
    try:
        return [x509.load_pem_x509_crl(block) for block in _LIST.findall(pem)]
    except ValueError:
        return []


def _of(authority: Any, known: Iterable[x509.CertificateRevocationList]) -> x509.CertificateRevocationList | None:
    return next((one for one in known if one.is_signature_valid(authority.public_key())), None)


def _sign(
    authority: x509.Certificate, revoked: frozenset[int], keys: Iterable[Any], now: datetime.datetime
) -> x509.CertificateRevocationList:
    key = next((key for key in keys if belongs(authority, key)), None)
    if key is None:
        name = authority.subject.rfc4514_string()
        remedy = "bring the key for this run; if it is lost, empty tls_revoked until the authority is replaced"
        raise Refusals([f"tls_revoked needs a list that {name} has signed, and its key is not there: {remedy}"])
    builder = (
        x509.CertificateRevocationListBuilder()
        .issuer_name(authority.subject)
        .last_update(authority.not_valid_before_utc)
        .next_update(authority.not_valid_after_utc)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False)
    )
    for number in sorted(revoked):
        entry = x509.RevokedCertificateBuilder().serial_number(number).revocation_date(now - BACKDATE)
        builder = builder.add_revoked_certificate(entry.build())
    return builder.sign(key, hashes.SHA256())
