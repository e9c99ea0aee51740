# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Inspect a host's units, addresses, certificates and automatic restart policy."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Sequence
from pathlib import Path

from ...host.files.content import read_text
from ...host.process import CommandRunner
from ...host.tls.ca import compute_fingerprints
from .host_parsers import count_days_until_expiry, parse_ip_addresses, parse_systemd_units, split_certificates

POLICY = "/usr/sbin/policy-rc.d"
# The policy-rc.d exit status for a forbidden action (invoke-rc.d(8)).
FORBIDDEN = 101
# Package upgrades may restart these services, since clients are not affected.
RESTARTABLE = ("prometheus", "holdfast-metrics")
NEEDRESTART = "/usr/sbin/needrestart"
OVERRIDES = "/etc/needrestart/conf.d/holdfast.conf"
PROPERTIES = "Id,LoadState,ActiveState,SubState,ActiveEnterTimestamp"


def read_systemd_unit_states(run: CommandRunner, names: Sequence[str]) -> list[dict[str, str]]:
    """Return {name, state, since} for each unit."""
    return parse_systemd_units(run("systemctl", "show", f"--property={PROPERTIES}", *names)[1]) if names else []


def read_ip_addresses(run: CommandRunner) -> list[str]:
    """Return the host's addresses, excluding loopback."""
    return parse_ip_addresses(run("ip", "-json", "address", "show")[1])


def read_certificate_expiries(run: CommandRunner, directory: str) -> list[dict[str, object]]:
    """Return the file name and days until expiration for each certificate in a directory."""
    if not os.path.isdir(directory):
        return []
    names = sorted(name for name in os.listdir(directory) if name.endswith((".crt", ".pem")))
    # A file contains several certificates during a CA rotation.
    files = {name: split_certificates(Path(directory, name).read_text(encoding="utf-8")) for name in names}
    days = read_days_until_expiry(run, sorted({text for texts in files.values() for text in texts}))
    return [{"file": name, "days_left": min(days[text] for text in texts)} for name, texts in files.items()]


def read_days_until_expiry(run: CommandRunner, texts: Sequence[str]) -> dict[str, int]:
    """Return the days until each PEM certificate expires. Raises ValueError if one is malformed.

    One process reads all of them, because OpenSSL 3 takes much longer to start than to read a certificate.
    """
    output = (
        run("openssl", "storeutl", "-noout", "-text", "-certs", "/dev/stdin", data="".join(texts))[1] if texts else ""
    )
    dates, now = re.findall(r"^ {12}Not After : (.+)$", output, re.MULTILINE), time.time()
    if len(dates) != len(texts):
        raise ValueError(f"only {len(dates)} of the host's {len(texts)} certificates are readable")
    return {text: count_days_until_expiry(date, now) for text, date in zip(texts, dates, strict=True)}


def find_auto_restart_triggers(run: CommandRunner, names: Sequence[str]) -> list[str]:
    """Return the mechanisms that could restart the units automatically."""
    found = [
        f"packages, {name}"
        for name in names
        if not name.startswith(RESTARTABLE) and not is_restart_denied_by_policy(run, name)
    ]
    if os.path.exists(NEEDRESTART) and not os.path.exists(OVERRIDES):
        found.append("needrestart")
    return found


def is_restart_denied_by_policy(run: CommandRunner, unit: str) -> bool:
    """Return whether policy-rc.d prevents packages from restarting a unit. Without a policy, all restarts are allowed."""
    return os.access(POLICY, os.X_OK) and run(POLICY, unit, "restart", check=False)[0] == FORBIDDEN


def is_firewall_unloaded(run: CommandRunner) -> bool:
    """Return whether the host has the collection's firewall rules on disk, but not in the kernel."""
    listing = ("/usr/sbin/nft", "list", "chain", "inet", "holdfast", "input")
    return os.path.exists("/etc/holdfast/firewall.nft") and "ct state" not in run(*listing, check=False)[1]


def read_ca_digests(path: str) -> list[str]:
    """Return the digests of the CA certificates in a file, or an empty list if the file is missing."""
    return compute_fingerprints(read_text(path))
