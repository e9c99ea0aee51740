# SPDX-License-Identifier: Apache-2.0
"""A Valkey primary that systemd restarts with missing or older files must not erase its replica."""

from __future__ import annotations

from functools import partial

import pytest
from support.lab import Lab, eventually
from support.readiness import VALKEY_PORTS, retry, valkey_cli
from support.snapshots import VALKEY

pytestmark = pytest.mark.snapshot(VALKEY)
# Each entry runs in the data directory, between a clean stop and the next start.
DAMAGE = {"reverted": "find . -mindepth 1 -delete; cp -a /tmp/older/. .", "deleted": "find . -mindepth 1 -delete"}


def find_primary(lab: Lab, key: str) -> tuple[str, int]:
    """Return the host and port of the primary that serves a key."""
    reply = valkey_cli(lab, "node1", VALKEY_PORTS[0], f"EXISTS {key}")
    assert "CLUSTERDOWN" not in reply
    if "MOVED" not in reply:
        return "node1", VALKEY_PORTS[0]
    address, port = reply.split()[-1].split(":")
    return next(host for host in lab.hosts if lab.addresses[host] == address), int(port)


def write(lab: Lab, host: str, port: int, key: str, value: str) -> None:
    """Write a key, and wait until a replica has it."""
    with lab.valkey_admin(host, port) as client:
        assert eventually(lambda: client.pipeline(transaction=False).set(key, value).wait(1, 1000).execute()[1], bool)


def read(lab: Lab, key: str) -> str:
    return retry(lambda: valkey_cli(lab, *find_primary(lab, key), f"GET {key}"), 30)


def test_primary_with_older_or_no_files_hands_over(lab: Lab) -> None:
    for key, (name, damage) in zip("ba", DAMAGE.items(), strict=True):
        host, port = find_primary(lab, key)
        unit, directory = f"valkey-server@{port}", f"/var/lib/valkey/{port}"
        write(lab, host, port, key, "older")
        lab.hosts[host].check_output(f"rm -rf /tmp/older; cp -a {directory} /tmp/older")
        write(lab, host, port, key, name)
        lab.hosts[host].check_output(f"set -e; systemctl stop {unit}; cd {directory}; {damage}; systemctl start {unit}")
        # Long enough for the replica to reconnect and synchronize, if it were going to.
        assert eventually(partial(read, lab, key), name.__ne__, 8) == name
        assert find_primary(lab, key) != (host, port)


@pytest.mark.parametrize("lost", [False, True], ids=["intact", "one primary empty"])
def test_cold_start_needs_no_operator(lab: Lab, lost: bool) -> None:
    host, port = find_primary(lab, "b")
    write(lab, host, port, "b", "kept")
    units = " ".join(f"valkey-server@{one}" for one in VALKEY_PORTS)
    # Without a majority, no election can replace a primary before its own turn comes.
    for action in ("kill --signal=STOP", "kill --signal=KILL {units}; systemctl stop"):
        for shell in lab.hosts.values():
            shell.check_output(f"systemctl {action.format(units=units)} {units}")
    if lost:
        lab.hosts[host].check_output(f"rm -r /var/lib/valkey/{port}/appendonlydir")
    for shell in lab.hosts.values():
        shell.check_output(f"systemctl start --no-block {units}")
    for shell in lab.hosts.values():
        shell.check_output(f"systemctl start {units}")
    assert read(lab, "b") == "kept"
