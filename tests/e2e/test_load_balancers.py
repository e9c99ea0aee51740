# SPDX-License-Identifier: Apache-2.0
"""The balancers' health endpoint, and the command that moves a floating IP."""

from __future__ import annotations

import http.client
import time
from contextlib import closing

import pytest
from support.lab import Lab, eventually
from support.snapshots import POSTGRESQL

pytestmark = pytest.mark.snapshot(POSTGRESQL)


def health(lab: Lab) -> dict[str, int]:
    found = {}
    for name, address in lab.addresses.items():
        with closing(http.client.HTTPConnection(address, 5008, timeout=5)) as connection:
            connection.request("GET", "/health")
            found[name] = connection.getresponse().status
    return found


def holders(lab: Lab) -> list[str]:
    return [name for name, host in lab.hosts.items() if host.check_output("ip address show to %s", lab.vip)]


def test_vip_stays_while_all_balancers_hang_and_moves_to_the_first_to_recover(lab: Lab) -> None:
    # The first call on each host fails.
    command = 'mkdir /run/called && exit 1; echo "$HOLDFAST_VIP $HOLDFAST_HOST" > /run/assigned'
    lab.play("site", "--tags", "haproxy", haproxy_vip_command=["/bin/sh", "-c", command])
    assert set(health(lab).values()) == {200}
    for host in lab.hosts.values():
        host.check_output("systemctl kill --signal=STOP pgbouncer")
    # keepalived gives up the address after two failed checks, which take about five seconds.
    deadline = time.monotonic() + 20
    while time.monotonic() < deadline:
        assert holders(lab)
    assert set(health(lab).values()) == {503}

    recovered = max(set(lab.hosts) - set(holders(lab)))
    lab.hosts[recovered].check_output("systemctl kill --signal=CONT pgbouncer")
    assert eventually(lambda: holders(lab), [recovered].__eq__) == [recovered]
    assert health(lab)[recovered] == 200
    assert eventually(lambda: lab.hosts[recovered].run("cat /run/assigned").stdout, bool) == f"{lab.vip} {recovered}\n"
    for host in lab.hosts.values():
        host.check_output("systemctl kill --signal=CONT pgbouncer")
