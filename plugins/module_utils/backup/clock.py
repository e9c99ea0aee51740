# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The time by which backups are named and dated."""

from __future__ import annotations

import datetime

from .manifest import iso


def now() -> datetime.datetime:
    """Return the time, in UTC."""
    return datetime.datetime.now(datetime.UTC)


def stamp() -> str:
    """Return the time as manifests tell it."""
    return iso(now())
