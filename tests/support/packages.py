# SPDX-License-Identifier: Apache-2.0
"""Debian packages that tests need on this machine."""

from __future__ import annotations

import subprocess

from support import ROOT


def require(*pairs: str) -> None:
    """Install what is missing. Each pair is COMMAND-OR-PATH=PACKAGE. Raises CalledProcessError."""
    script = '. "$0"; install_packages "$@"'
    subprocess.run(["bash", "-c", script, ROOT / "tools/lib.sh", *pairs], check=True)
