# SPDX-License-Identifier: Apache-2.0
"""Operations on a Valkey cluster while a client reads and writes.

The client must see no error, except just after a host is killed, and must lose no acknowledged write. After each kind of
operation, site.yml changes nothing.
"""

from __future__ import annotations

import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
import valkey
from support import INVENTORIES
from support.lab import Lab, eventually
from support.readiness import VALKEY_PORTS, valkey_cli
from support.servers import valkey_load
from support.snapshots import VALKEY, VALKEY_KEYS, create_hosts

FOURTH_HOST = INVENTORIES / "valkey_grown"
# How long clients may see errors after a host fails: cluster-node-timeout, the election, and the client's timeout.
FAILOVER_SECONDS = 5.0 + 2.0 + valkey_load.TIMEOUT


pytestmark = pytest.mark.snapshot(VALKEY)


def assert_converged(lab: Lab, **variables: Any) -> None:
    assert lab.play("site", "--tags", "valkey", **variables).changes == {}


def nodes(lab: Lab) -> list[str]:
    """Return the lines of CLUSTER NODES."""
    return valkey_cli(lab, "node1", 7001, "CLUSTER NODES").splitlines()


def primaries(lab: Lab) -> set[str]:
    """Return the IDs of the nodes that own slots."""
    return {line.split()[0] for line in nodes(lab) if len(line.split()) > 8}


def primaries_by_host(lab: Lab) -> list[int]:
    """Return the number of primaries on each host."""
    owners = [line for line in nodes(lab) if len(line.split()) > 8]
    return [sum(f" {address}:" in line for line in owners) for address in lab.addresses.values()]


def setting(lab: Lab, name: str) -> str:
    return valkey_cli(lab, "node1", 7001, f"CONFIG GET {name}").splitlines()[-1]


def versions(lab: Lab) -> set[str]:
    """Return the versions of the running servers, such as 8.1."""
    texts = [valkey_cli(lab, host, port, "INFO server") for host in lab.hosts for port in VALKEY_PORTS]
    return {version for text in texts for version in re.findall(r"valkey_version:(\d+\.\d+)", text)}


def processes(lab: Lab) -> dict[str, list[str]]:
    """Return the process IDs of the instances on each host."""
    show = "systemctl show --property=MainPID --value valkey-server@7001 valkey-server@7002"
    return {name: host.check_output(show).split() for name, host in lab.hosts.items()}


def accept_expired_package_lists(lab: Lab, host: str) -> None:
    """Mirrors of Debian testing are often older than their Release file allows."""
    lab.hosts[host].check_output("echo %s > /etc/apt/apt.conf.d/99lab", 'Acquire::Check-Valid-Until "false";')


def print_statistics(load: valkey_load.Load) -> None:
    print(json.dumps({name: value for name, value in load.seen.items() if not name.startswith("wrong")}))


@contextmanager
def client(lab: Lab) -> Iterator[None]:
    """Run a client during the block, and assert that it sees no error and loses nothing."""
    with valkey_load.Load(7001, VALKEY_KEYS, lab.valkey_login) as load:
        yield
    print_statistics(load)
    assert load.seen["errors"] == []
    assert load.seen["wrong"] == []
    assert load.seen["operations"] > 100
    assert valkey_load.find_missing_keys(7001, VALKEY_KEYS, 0, lab.valkey_login) == []


@contextmanager
def persistent_connections(lab: Lab) -> Iterator[None]:
    """Hold a connection to every instance during the block, and assert that none is closed."""
    options = lab.valkey_options("orderapp", lab.valkey_login["password"])
    connections = [
        valkey.Valkey(host=address, port=port, single_connection_client=True, **options)
        for address in lab.addresses.values()
        for port in VALKEY_PORTS
    ]
    before = [connection.client_id() for connection in connections]
    yield
    assert [connection.client_id() for connection in connections] == before


def test_static_setting_causes_a_rolling_restart(lab: Lab) -> None:
    settings = {"tcp-backlog": 600}
    before, original_primaries = processes(lab), primaries(lab)
    checked = lab.play("site", "--tags", "valkey", "--check", valkey_settings=settings)
    assert len(set(re.findall(r"node\d:700\d: tcp-backlog", checked.stdout))) == 6
    assert processes(lab) == before
    with client(lab):
        lab.play("site", "--tags", "valkey", valkey_settings=settings)
    after = processes(lab)
    assert all(set(before[host]).isdisjoint(after[host]) for host in before)
    assert primaries(lab) == original_primaries
    assert_converged(lab, valkey_settings=settings)


def test_dynamic_setting_is_applied_without_a_restart(lab: Lab) -> None:
    settings = {"slowlog-max-len": 200}
    before = processes(lab)
    with persistent_connections(lab):
        checked = lab.play("site", "--tags", "valkey", "--check", "--diff", valkey_settings=settings)
        assert "slowlog-max-len 200" in checked.stdout
        assert not re.findall(r"node\d:700\d: ", checked.stdout), "check mode announced a restart"
        assert setting(lab, "slowlog-max-len") == "128"
        with client(lab):
            lab.play("site", "--tags", "valkey", valkey_settings=settings)
        assert setting(lab, "slowlog-max-len") == "200"
        assert processes(lab) == before
    assert_converged(lab, valkey_settings=settings)


def test_old_password_is_valid_until_the_rotation_finishes(lab: Lab) -> None:
    old = lab.valkey_login
    with persistent_connections(lab):
        with client(lab):
            lab.play("rotate_passwords", "--tags", "valkey")
        assert lab.valkey_login["password"] != old["password"]
        with valkey_load.Load(7001, VALKEY_KEYS, old) as late:
            assert_converged(lab)
        assert late.seen["errors"] == []
        with client(lab):
            lab.play("rotate_passwords", "--tags", "valkey", rotate_passwords_finish=True)
        assert [*lab.exported.glob("*.previous"), *lab.exported.glob("*.next")] == []
        with pytest.raises(Exception, match=r"(?i)password|auth|cluster"):
            valkey_load.connect_to_cluster(7001, old).ping()
    assert_converged(lab)


def test_host_is_added_and_removed(lab: Lab) -> None:
    grown = lab.including(FOURTH_HOST)
    create_hosts(grown)
    with client(lab):
        grown.play("site")
    assert len(nodes(lab)) == 8
    assert len(primaries(lab)) == 4
    assert_converged(grown)

    assert "remove_node_host" in grown.play("remove_node", expect="failure").stdout
    with client(lab):
        grown.play("remove_node", remove_node_host="node4")
    assert len(nodes(lab)) == 6
    assert len(primaries(lab)) == 3
    assert grown.hosts["node4"].check_output("ls /var/lib/valkey").split() == []
    assert_converged(lab)


@pytest.mark.shared
def test_failed_host_is_replaced(lab: Lab) -> None:
    """Clients see errors only until the failover, and lose at most the writes of the last second before the failure."""
    rejected = lab.play("replace_node", expect="failure", replace_node_host="node3")
    assert "is still a running cluster member" in rejected.stdout
    lost = {line.split()[0] for line in nodes(lab) if f" {lab.addresses['node3']}:" in line}
    assert len(lost) == 2
    with valkey_load.Load(7001, VALKEY_KEYS, lab.valkey_login) as load:
        time.sleep(2)
        killed = time.time()
        subprocess.run(["docker", "rm", "--force", f"{lab.name}-node3"], check=True, capture_output=True)
        create_hosts(lab)
        lab.play("replace_node", replace_node_host="node3")
    print_statistics(load)
    assert [when for when in load.seen["error_times"] if not killed <= when <= killed + FAILOVER_SECONDS] == []
    assert [when for when in load.seen["wrong_times"] if not killed - 1 <= when <= killed + FAILOVER_SECONDS] == []
    assert valkey_load.find_missing_keys(7001, VALKEY_KEYS, 0, lab.valkey_login) == []
    current = nodes(lab)
    assert len(current) == 6
    assert lost.isdisjoint(line.split()[0] for line in current)
    assert_converged(lab)


@pytest.mark.shared
def test_primaries_are_rebalanced_without_the_controller(lab: Lab) -> None:
    assert primaries_by_host(lab) == [1, 1, 1]
    subprocess.run(["docker", "kill", f"{lab.name}-node2"], check=True, capture_output=True)
    failed_over = ([2, 0, 1], [1, 0, 2])
    assert eventually(lambda: primaries_by_host(lab), lambda counts: counts in failed_over, 30) in failed_over
    subprocess.run(["docker", "start", f"{lab.name}-node2"], check=True, capture_output=True)
    started = time.monotonic()
    with client(lab):
        assert eventually(lambda: primaries_by_host(lab), lambda counts: counts == [1, 1, 1], 120) == [1, 1, 1]
    print(f"primaries were rebalanced {time.monotonic() - started:.0f} s after the host restarted")
    assert_converged(lab)


def test_rolling_upgrade_to_valkey_9_enables_atomic_slot_migration(lab: Lab) -> None:
    for host in lab.hosts:
        accept_expired_package_lists(lab, host)
    assert versions(lab) == {"8.1"}
    original_primaries = primaries(lab)
    release = lab.hosts["node1"].check_output("cat /etc/debian_version")
    with client(lab):
        lab.play("update", "--tags", "valkey", host_valkey_suite="forky")
    assert versions(lab) == {"9.1"}
    assert primaries(lab) == original_primaries
    assert lab.hosts["node1"].check_output("cat /etc/debian_version") == release
    assert "failover" in setting(lab, "shutdown-on-sigterm")
    assert_converged(lab, host_valkey_suite="forky")

    grown = lab.including(FOURTH_HOST)
    create_hosts(grown)
    accept_expired_package_lists(grown, "node4")
    with client(lab):
        added = grown.play("site", host_valkey_suite="forky")
    assert '"migration": "atomic"' in added.stdout
    assert len(primaries(lab)) == 4
    with client(lab):
        grown.play("remove_node", remove_node_host="node4", host_valkey_suite="forky")
    assert len(primaries(lab)) == 3
