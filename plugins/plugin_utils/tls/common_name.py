# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The common name of a certificate, which the model needs without loading cryptography. No I/O."""

from __future__ import annotations

# RFC 5280, ub-common-name.
COMMON_NAME_LIMIT = 64


def shorten_common_name(name: str) -> str:
    """Return a name as it appears in a certificate's subject. A name that is too long loses its domain."""
    return name if len(name) <= COMMON_NAME_LIMIT else name.split(".", maxsplit=1)[0][:COMMON_NAME_LIMIT]
