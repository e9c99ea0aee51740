# SPDX-License-Identifier: Apache-2.0
"""The ports between the services answer the hosts of the tier that need them, and nobody else."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from harness.lab import Lab

INTERNAL = [2379, 2380, 8008, 8432]
BUS = [17001, 17002]
# An address of the lab's network that no host of the inventory has.
STRANGER = 99
KNOCK = "import socket; socket.create_connection(('%s', %d), 2, ('%s', 0))"
LIST = "nft --stateless list table inet holdfast"
BACK = "/usr/local/lib/holdfast/firewall-back"


@pytest.fixture(scope="module")
def stranger(lab: Lab) -> Iterator[str]:
    """A second address of the backup host, which the others do not know."""
    address = f"{lab.addresses['node1'].rpartition('.')[0]}.{STRANGER}"
    interface = lab.backup.check_output("ip -oneline -4 address show to %s/24", address).split()[1]
    lab.backup.check_output("ip address replace %s/24 dev %s", address, interface)
    yield address
    lab.backup.check_output("ip address delete %s/24 dev %s", address, interface)


def handshake(lab: Lab, node: str, port: int, source: str) -> str:
    """Connect from an address of the backup host; return the error, if any."""
    done = lab.backup.run("python3 -c %s", KNOCK % (lab.addresses[node], port, source))
    return "" if done.rc == 0 else str(done.stderr).strip().splitlines()[-1]


@pytest.mark.parametrize("port", INTERNAL)
def test_an_internal_port_answers_members_alone(lab: Lab, stranger: str, node: str, port: int) -> None:
    assert handshake(lab, node, port, "") == ""
    assert "timed out" in handshake(lab, node, port, stranger)


@pytest.mark.parametrize("port", BUS)
def test_the_bus_answers_hosts_with_valkey_alone(lab: Lab, node: str, port: int) -> None:
    other = next(host for name, host in lab.hosts.items() if name != node)
    other.check_output("python3 -c %s", KNOCK % (lab.addresses[node], port, ""))
    assert "timed out" in handshake(lab, node, port, "")


def test_other_ports_stay_as_they_are(lab: Lab, stranger: str, node: str) -> None:
    assert handshake(lab, node, 6432, stranger) == ""


def test_rules_that_nobody_confirms_give_way_to_the_former_ones(lab: Lab, stranger: str) -> None:
    """The timer's service is started at once, in place of waiting for 90 seconds."""
    host, rules = lab.hosts["node3"], "/etc/holdfast/firewall.nft"
    before = host.check_output(LIST)
    host.check_output("cp --archive %s /run/firewall.saved", rules)
    try:
        host.check_output("%s begin", BACK)
        host.check_output("nft insert rule inet holdfast input ip saddr %s accept", stranger)
        assert handshake(lab, "node3", 8008, stranger) == ""
        host.check_output("systemctl start --wait holdfast-firewall-back.service")
        assert host.check_output(LIST) == before
        assert host.check_output("systemctl is-enabled holdfast-firewall.service") == "enabled"
    finally:
        host.check_output("mv /run/firewall.saved %s && nft --file %s && %s confirm", rules, rules, BACK)
