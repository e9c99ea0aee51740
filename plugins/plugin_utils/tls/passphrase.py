# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Encrypt CA keys on the controller (PKCS #8, RFC 5958) if a passphrase is set in the environment.

The passphrase is not an inventory variable, because the inventory is stored and copied together with the keys.
"""

from __future__ import annotations

import os

from ...module_utils.errors import OperationError
from .certificates import encode_key_pem, parse_private_key

VARIABLE = "HOLDFAST_CA_PASSPHRASE"
# The library uses few key derivation rounds, so the passphrase itself must resist brute-force attacks.
MIN_LENGTH = 20


def read_ca_passphrase() -> bytes | None:
    """Return the passphrase, or None if it is not set. Raises OperationError if it is too short."""
    text = os.environ.get(VARIABLE, "")
    if 0 < len(text) < MIN_LENGTH:
        raise OperationError(
            f"{VARIABLE} has {len(text)} characters, but at least {MIN_LENGTH} are required",
            "Use a longer, random passphrase.",
        )
    return os.fsencode(text) or None


def is_key_encrypted(pem: bytes | None) -> bool:
    """Return whether a file contains an encrypted key."""
    return b"BEGIN ENCRYPTED PRIVATE KEY" in (pem or b"")


def serialize_ca_key(key) -> bytes:
    """Serialize a CA key for storage. Raises OperationError."""
    return encode_key_pem(key, read_ca_passphrase())


def decrypt_ca_key(path: str, pem: bytes) -> bytes:
    """Return the decrypted content of a key file. Raises OperationError if the passphrase is missing or wrong."""
    if not is_key_encrypted(pem):
        return pem
    passphrase = read_ca_passphrase()
    if passphrase is None:
        raise OperationError(f"{path} is encrypted. Set {VARIABLE} for this run.")
    try:
        return encode_key_pem(parse_private_key(pem, passphrase))
    except OperationError:
        raise OperationError(f"Cannot decrypt {path} with {VARIABLE}. Correct the passphrase.") from None
