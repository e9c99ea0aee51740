# SPDX-License-Identifier: Apache-2.0
"""Test helpers: the lab and its snapshots, servers on loopback, fault injection, and test selection. See docs/testing.md."""

from __future__ import annotations

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BIN = Path(sys.executable).parent
INVENTORY = ROOT / "inventories/lab"
# Inventories that end-to-end tests use instead of the lab's, or in addition to it.
INVENTORIES = ROOT / "tests/e2e/inventories"
TLS = "/etc/ssl/holdfast"
# A shell expression for a host's newest psql. Debian's /usr/bin/psql selects the same one, but takes longer to start than most queries.
NEWEST_PSQL = '"$(for psql in /usr/lib/postgresql/*/bin/psql; do :; done; echo $psql)"'
# The start of a shell command that installs packages. A lab host inherits its package lists from earlier labs,
# so they can be missing or outdated.
APT_INSTALL = "apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends"
