# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather local host state for the status output."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from typing import Any

from ...host.files import mounts
from ...host.files.content import read_text
from ...host.kernel import reboot, watchdog
from ...host.process import run
from ...host.progress import progress_file
from ...host.progress.estimate import progress_to_dict
from . import host_inspection, run_history, unfinished_operations

# The fencing agent keeps this file while it runs with a primary lease.
LEASE_STATUS = "/run/patroni-fencing/status.json"
ARGUMENTS: dict[str, Any] = {
    "units": {"type": "list", "elements": "str", "default": []},
    "held": {"type": "bool", "default": False},
    "watchdog": {"type": "str", "default": ""},
    "certificates": {"type": "path", "default": "/etc/ssl/holdfast"},
}


def gather_host_state(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the host's units, addresses, certificates and running operations. See ARGUMENTS for the options."""
    units, directory = options["units"], options["certificates"]
    return {
        "units": host_inspection.read_systemd_unit_states(run, units),
        "addresses": host_inspection.read_ip_addresses(run),
        "certificates": host_inspection.read_certificate_expiries(run, directory),
        "restarted_by": host_inspection.find_auto_restart_triggers(run, units) if options["held"] else [],
        "lacks_firewall": host_inspection.is_firewall_unloaded(run),
        "missing_mounts": mounts.find_missing_mounts(),
        "watchdog": _read_watchdog_state(options["watchdog"]) if options["watchdog"] else "",
        "lease": json.loads(read_text(LEASE_STATUS) or "{}"),
        "reboot": reboot.list_reboot_reasons(),
        "authorities": host_inspection.read_ca_digests(os.path.join(directory, "ca.crt")),
        "client_authorities": host_inspection.read_ca_digests(os.path.join(directory, "both-ca.crt")),
        "records": {
            name: read_text(path) for name, path in unfinished_operations.RECORDS.items() if os.path.exists(path)
        },
        "runs": run_history.parse_journal(run(*run_history.COMMAND, check=False)[1]),
        "work": [progress_to_dict(work) for work in progress_file.list_running_operations()],
    }


def _read_watchdog_state(device: str) -> str:
    """Patroni arms the watchdog only while it holds the leader lock."""
    found = watchdog.inspect_watchdog(device)
    if found.get("holder") == "patroni":
        return "armed"
    return "ready" if found.get("owner") == "postgres" and not found["holder"] else "unavailable"
