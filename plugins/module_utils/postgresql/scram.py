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
_BASE64 = r"[A-Za-z0-9+/]+=*"
VERIFIER_PATTERN = re.compile(
    rf"SCRAM-SHA-256\$(?P<iterations>\d+):(?P<salt>{_BASE64})\$(?P<stored>{_BASE64}):(?P<server>{_BASE64})\Z"
)


def compute_verifier(password: str, salt: bytes, iterations: int = ITERATIONS) -> str:
    """Return the pg_authid.rolpassword value for a password.

    SASLprep is not applied, because preflight accepts only passwords that it would leave unchanged.
    """
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, iterations)
    stored = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server = hmac.digest(salted, b"Server Key", "sha256")
    return f"SCRAM-SHA-256${iterations}:{_encode_base64(salt)}${_encode_base64(stored)}:{_encode_base64(server)}"


def generate_verifier(password: str) -> str:
    """Return a verifier with a random salt, or the password itself if it is a verifier already."""
    return password if is_verifier(password) else compute_verifier(password, secrets.token_bytes(SALT_BYTES))


def is_password_match(stored: str | None, password: str) -> bool:
    """Return whether a stored verifier matches the given password or verifier."""
    match = VERIFIER_PATTERN.match(stored or "")
    if is_verifier(password):
        return stored == password
    if match is None:
        return False
    computed = compute_verifier(password, base64.b64decode(match["salt"]), int(match["iterations"]))
    return hmac.compare_digest(computed, match[0])


def is_verifier(password: str) -> bool:
    """Return whether the string is a verifier, which PostgreSQL accepts in place of a plaintext password."""
    return VERIFIER_PATTERN.match(password) is not None


def _encode_base64(raw: bytes) -> str:
    return base64.b64encode(raw).decode()
