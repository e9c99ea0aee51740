# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""PostgreSQL's SCRAM-SHA-256 verifiers (RFC 5802, RFC 7677; src/common/scram-common.c). No I/O.

Sending a verifier keeps the plaintext password off the network and out of the server log.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
import secrets

ITERATIONS = 4096
SALT_BYTES = 16
_TEXT = r"[A-Za-z0-9+/]+=*"
FORM = re.compile(rf"SCRAM-SHA-256\$(?P<iterations>\d+):(?P<salt>{_TEXT})\$(?P<stored>{_TEXT}):(?P<server>{_TEXT})\Z")


def verifier(password: str, salt: bytes, iterations: int = ITERATIONS) -> str:
    """Return the pg_authid.rolpassword value for a password.

    SASLprep is not applied, because preflight accepts only passwords that it would leave unchanged.
    """
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, iterations)
    stored = hashlib.sha256(_hmac(salted, b"Client Key")).digest()
    return f"SCRAM-SHA-256${iterations}:{_text(salt)}${_text(stored)}:{_text(_hmac(salted, b'Server Key'))}"


def new_verifier(password: str) -> str:
    """Return a verifier with a random salt, or the password itself if it is a verifier already."""
    return password if is_verifier(password) else verifier(password, secrets.token_bytes(SALT_BYTES))


def matches(found: str | None, password: str) -> bool:
    """Return whether a stored verifier matches the given password or verifier."""
    match = FORM.match(found or "")
    if is_verifier(password):
        return found == password
    if match is None:
        return False
    made = verifier(password, base64.b64decode(match["salt"]), int(match["iterations"]))
    return hmac.compare_digest(made, match[0])


def is_verifier(password: str) -> bool:
    """Return whether the string is a verifier, which PostgreSQL accepts in place of a plaintext password."""
    return FORM.match(password) is not None


def _hmac(key: bytes, message: bytes) -> bytes:
    return hmac.digest(key, message, "sha256")


def _text(raw: bytes) -> str:
    return base64.b64encode(raw).decode()
