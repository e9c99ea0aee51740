# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Inspect a host's units, addresses, certificates and automatic restart policy."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence

from ..running import Run
from ..tls.ca import digests
from .host import days_left, parse_addresses, parse_units, split_certificates

POLICY = "/usr/sbin/policy-rc.d"
# The policy-rc.d exit status for a forbidden action (invoke-rc.d(8)).
FORBIDDEN = 101
# Package upgrades may restart these services, since clients are not affected.
UNSEEN = ("prometheus", "holdfast-metrics")
NEEDRESTART = "/usr/sbin/needrestart"
OVERRIDES = "/etc/needrestart/conf.d/holdfast.conf"
PROPERTIES = "Id,LoadState,ActiveState,SubState,ActiveEnterTimestamp"


def units(run: Run, names: Sequence[str]) -> list[dict[str, str]]:
    """Return {name, state, since} for each unit."""
    return parse_units(run("systemctl", "show", f"--property={PROPERTIES}", *names)[1]) if names else []


def addresses(run: Run) -> list[str]:
    """Return the host's addresses, excluding loopback."""
    return parse_addresses(run("ip", "-json", "address", "show")[1])


def certificates(run: Run, folder: str) -> list[dict[str, object]]:
    """Return the file name and days until expiration for each certificate in a directory."""
    if not os.path.isdir(folder):
        return []
    names = sorted(name for name in os.listdir(folder) if name.endswith((".crt", ".pem")))
    now = time.time()
    return [{"file": name, "days_left": soonest(run, os.path.join(folder, name), now)} for name in names]


def soonest(run: Run, path: str, now: float) -> int:
    """Return the days until the earliest expiration in a file, which contains several certificates during a CA rotation."""
    with open(path, encoding="utf-8") as stream:
        found = split_certificates(stream.read())
    return min(days_left(run("openssl", "x509", "-noout", "-enddate", data=text)[1], now) for text in found)


def restarters(run: Run, names: Sequence[str]) -> list[str]:
    """Return the mechanisms that could restart the units automatically."""
    found = [f"packages, {name}" for name in names if not name.startswith(UNSEEN) and not forbidden(run, name)]
    if os.path.exists(NEEDRESTART) and not os.path.exists(OVERRIDES):
        found.append("needrestart")
    return found


def forbidden(run: Run, unit: str) -> bool:
    """Return whether policy-rc.d prevents packages from restarting a unit. Without a policy, all restarts are allowed."""
    return os.access(POLICY, os.X_OK) and run(POLICY, unit, "restart", check=False)[0] == FORBIDDEN


def lacks_firewall(run: Run) -> bool:
    """Return whether the host has the collection's firewall rules on disk, but not in the kernel."""
    listing = ("/usr/sbin/nft", "list", "chain", "inet", "holdfast", "input")
    return os.path.exists("/etc/holdfast/firewall.nft") and "ct state" not in run(*listing, check=False)[1]


def authorities(path: str) -> list[str]:
    """Return the digests of the CA certificates in a file, or an empty list if the file is missing."""
    if not os.path.exists(path):
        return []
    with open(path, encoding="utf-8") as stream:
        return digests(stream.read())
