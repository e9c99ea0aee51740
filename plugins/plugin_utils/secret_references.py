# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Keep hosts from forging the secret references of model/secrets.py. No I/O.

A reference in a plan or in a task's arguments is replaced by any variable or secret that it names, which is then sent to the host.
Everything that a host can influence is therefore checked on its way there. This includes variables, which facts can override.
"""

from __future__ import annotations

from collections.abc import Mapping

from ..module_utils.errors import OperationError

REFERENCE_KEY = "__reference"


def has_secret_reference(value: object) -> bool:
    """Return whether a value is or contains a reference."""
    if isinstance(value, Mapping):
        return REFERENCE_KEY in value or any(map(has_secret_reference, value.values()))
    return isinstance(value, (list, tuple)) and any(map(has_secret_reference, value))


def reject_secret_references(value: object, origin: str) -> None:
    """Raise OperationError if a value is or contains a reference. origin is the subject of the message."""
    if has_secret_reference(value):
        raise OperationError(f"{origin} was rejected because it contains the reserved key {REFERENCE_KEY}")
