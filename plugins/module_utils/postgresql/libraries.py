# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Choose the libraries that a temporary copy of a cluster preloads."""

from __future__ import annotations

import os

from .settings import ESSENTIAL_LIBRARIES


def format_required_preload_libraries(bin_dir: str) -> str:
    """Return shared_preload_libraries, limited to the essential libraries that are installed."""
    directory = os.path.join(os.path.dirname(bin_dir), "lib")
    return ",".join(name for name in ESSENTIAL_LIBRARIES if os.path.exists(f"{directory}/{name}.so"))
