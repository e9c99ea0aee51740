# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read the agents' settings, and keep their state in /run."""

from __future__ import annotations

import json
import os
from typing import Any


def read_json(path: str) -> Any:
    """Parse a JSON file. Raises OSError and ValueError."""
    with open(path, encoding="utf-8") as stream:
        return json.load(stream)


def write_json(path: str, value: object) -> None:
    """Replace a JSON file atomically, but not durably. No other user may be able to write to its directory. Raises OSError."""
    temporary = f"{path}.new"
    with open(temporary, "w", encoding="utf-8") as stream:
        json.dump(value, stream)
    os.replace(temporary, path)
