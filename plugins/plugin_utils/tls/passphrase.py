# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Keys of authorities as they lie on the controller: encrypted (PKCS #8, RFC 5958) if its environment has a passphrase.

The passphrase is no variable of the inventory, which is kept and copied together with the folder that it is to protect.
"""

from __future__ import annotations

import os

from ...module_utils.refusal import Refusal, Refusals
from .certificates import key_pem, parse_key

VARIABLE = "HOLDFAST_CA_PASSPHRASE"
# The library derives the file's key in few rounds, so the passphrase itself has to withstand guessing.
SHORTEST = 20


def given() -> bytes | None:
    """Return the passphrase, None if there is none. Raises Refusals for a short one."""
    text = os.environ.get(VARIABLE, "")
    if 0 < len(text) < SHORTEST:
        raise Refusals(
            [f"{VARIABLE} has {len(text)} characters, allowed are {SHORTEST} or more: take a longer, random one"]
        )
    return os.fsencode(text) or None


def is_encrypted(pem: bytes | None) -> bool:
    """Return whether a file holds an encrypted key."""
    return b"BEGIN ENCRYPTED PRIVATE KEY" in (pem or b"")


def stored(key) -> bytes:
    """Return the content of the file for an authority's key. Raises Refusals."""
    return key_pem(key, given())


def opened(path: str, pem: bytes) -> bytes:
    """Return the content of a key's file without its encryption. Raises Refusals if the passphrase is missing or wrong."""
    if not is_encrypted(pem):
        return pem
    passphrase = given()
    if passphrase is None:
        raise Refusals([f"{path} is encrypted: set {VARIABLE} for this run"])
    try:
        return key_pem(parse_key(pem, passphrase))
    except Refusal:
        raise Refusals([f"{VARIABLE} does not open {path}: correct the passphrase"]) from None
