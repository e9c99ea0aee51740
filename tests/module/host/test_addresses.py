# SPDX-License-Identifier: Apache-2.0
"""Run preflight.yml on a private network in which another machine may already use the cluster's addresses."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from support.servers.postgresql_releases import ROOT, unpack

# This namespace is node1. `peer` is the load balancer node2, and `other` is not part of the cluster.
NETWORK = """
mount -t tmpfs none /run && mount -t sysfs none /sys
echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad
ip link add lan type bridge && ip link set lan up && ip link set lo up
add() { ip address add "$NET$1/$PREFIX" dev "$2" $NODAD; }
add 11 lan
for name in peer other; do
  ip netns add $name && ip link add $name type veth peer name eth0 netns $name
  ip link set $name master lan up && ip -n $name link set eth0 up
done
on() { ip -n "$1" address add "$NET$2/$PREFIX" dev eth0 $NODAD; }
on peer 12 && on other 99
ip netns exec other nft 'table inet wall { chain input { type filter hook input priority 0; policy drop;
  icmpv6 type nd-neighbor-solicit accept; }; }'
"""
FAMILIES = {
    "ipv4": {"NET": "198.18.0.", "PREFIX": "24", "NODAD": ""},
    "ipv6": {"NET": "fd00:18::", "PREFIX": "64", "NODAD": "nodad"},
}


def run_on_network(family: str, script: str) -> str:
    programs = unpack("trixie", "nftables") / "run"
    environment = {
        **os.environ,
        **FAMILIES[family],
        "PATH": f"{programs}:{os.environ['PATH']}:/usr/sbin",
        "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
        "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link"),
    }
    command = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-ec", NETWORK + script]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=240)
    assert done.stdout, done.stderr
    return done.stdout


@pytest.mark.parametrize(
    ("family", "setup", "expected"),
    [
        ("ipv4", "on other 100; on other 11", {"vip_in_use", "address_in_use"}),
        pytest.param("ipv6", "on other 100; on other 11", {"vip_in_use", "address_in_use"}, marks=pytest.mark.e2e_full),
        ("ipv4", "on peer 100", set()),
        pytest.param("ipv6", "on peer 100", set(), marks=pytest.mark.e2e_full),
        pytest.param("ipv4", "on peer 100; on other 100", {"vip_in_use"}, marks=pytest.mark.e2e_full),
        pytest.param("ipv4", "add 100 lan; on other 100", {"vip_in_use"}, marks=pytest.mark.e2e_full),
        pytest.param("ipv6", "add 100 lan; ip -n peer link set eth0 down", set(), marks=pytest.mark.e2e_full),
        # A cloud network answers for every address.
        pytest.param(
            "ipv4",
            "ip -n other link set lo up; ip -n other route add local 198.18.0.0/24 dev lo; ip -n peer link set eth0 down",
            set(),
            marks=pytest.mark.e2e_full,
        ),
    ],
)
def test_only_addresses_of_other_machines_are_rejected(
    tmp_path: Path, family: str, setup: str, expected: set[str]
) -> None:
    network = FAMILIES[family]["NET"]
    hosts = {"node1": {"cluster_address": f"{network}11"}, "node2": {"cluster_address": f"{network}12"}}
    variables = {
        "ansible_connection": "local",
        "ansible_python_interpreter": sys.executable,
        "ansible_become": False,
        "cluster_vip": f"{network}100",
        "preflight_skip_rules": ["package_unavailable"],
    }
    (tmp_path / "hosts.json").write_text(json.dumps({"balancer": {"hosts": hosts, "vars": variables}}))
    playbook = f"{sys.executable} -m ansible playbook -i {tmp_path}/hosts.json {ROOT}/playbooks/preflight.yml"
    output = run_on_network(family, f"{setup}; {playbook} --limit node1 2>&1")
    # The inventory has other problems, which shows that the rules were evaluated.
    assert "found; no host was changed" in output, output
    assert set(re.findall("vip_in_use|address_in_use|address_unchecked", output)) == expected, output
