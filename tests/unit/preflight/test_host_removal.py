# SPDX-License-Identifier: Apache-2.0
"""What a host that leaves would make of the inventory: preflight's own rules, and remove_node.yml that asks them first."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight import validation

ROOT = Path(__file__).resolve().parents[3]
FIVE = ("node1", "node2", "node3", "node4", "node5")
FOUR = FIVE[:4]


def rules(problems):
    return [problem.rule for problem in problems]


def test_removing_one_of_five_etcd_members_is_rejected(sample):
    five = sample.groups(etcd=FIVE, all=FIVE).cluster
    verdict = validation.validate_host_removal(five, "node5", ["etcd"])
    assert rules(verdict.problems) == ["etcd_members"]
    assert verdict.problems[0].found == "4 members"
    accepted = validation.validate_host_removal(five, "node5", ["etcd"], ["etcd_members"])
    assert (accepted.problems, rules(accepted.accepted)) == ((), ["etcd_members"])


def test_removing_one_of_four_etcd_members_is_accepted(sample):
    assert (
        validation.validate_host_removal(sample.groups(etcd=FOUR, all=FOUR).cluster, "node4", ["etcd"]).problems == ()
    )


def test_host_can_be_removed_from_a_single_group(sample):
    four = sample.groups(postgresql=FOUR, valkey=FOUR, all=FOUR).cluster
    left = four.replace_groups({**four.groups, "valkey": FOUR[:3]})
    assert (left.groups["valkey"], left.groups["postgresql"]) == (FOUR[:3], FOUR)
    assert [host.name for host in left.list_hosts("valkey")] == list(FOUR[:3])
    assert not left.hosts["node4"].is_in_group("valkey")
    assert validation.validate_host_removal(four, "node4", ["valkey"]).problems == ()


@pytest.mark.parametrize("instances", [1, 2, 3, 4])
def test_removing_one_of_four_valkey_hosts_is_accepted(sample, instances):
    four = sample.groups(valkey=FOUR, all=FOUR).variables(
        valkey_instances=[{"port": 7001 + n} for n in range(instances)]
    )
    problems = validation.validate_host_removal(four.cluster, "node4", ["valkey"]).problems
    # Four instances on four hosts are too few already.
    assert problems == ()


def test_removal_that_leaves_too_few_valkey_hosts_is_rejected(sample):
    four = sample.groups(valkey=FOUR, all=FOUR).variables(valkey_instances=[{"port": 7001}], valkey_replicas=0)
    assert four.rules() == []
    assert validation.validate_host_removal(four.cluster, "node4", ["valkey"]).problems == ()
    three = four.groups(valkey=FOUR[:3]).cluster
    assert rules(validation.validate_host_removal(three, "node3", ["valkey"]).problems) == ["valkey_majority"]


def test_last_balancer_cannot_be_removed_while_a_virtual_ip_is_set(sample):
    one = sample.groups(balancer=("node1",)).variables(cluster_vip="192.0.2.200").cluster
    assert rules(validation.validate_host_removal(one, "node1", ["balancer"]).problems) == ["vip_without_balancer"]


# The secrets of a cluster that stands.
SECRETS = re.findall(r"secret', '(\w+)'", (ROOT / "roles/cluster/defaults/main.yml").read_text())


def remove(tmp_path, members, *arguments):
    """Run remove_node.yml against hosts that nobody can reach."""
    inventory = {
        "all": {
            "vars": {
                "ansible_connection": "ssh",
                "ansible_host": "127.0.0.1",
                "ansible_port": 1,
                "cluster_secrets_dir": str(tmp_path / "secrets"),
            },
            "children": {"etcd": {"hosts": {f"node{number}": {} for number in range(1, members + 1)}}},
        }
    }
    (tmp_path / "hosts.yml").write_text(yaml.safe_dump(inventory))
    (tmp_path / "secrets").mkdir(exist_ok=True)
    for name in SECRETS:
        (tmp_path / "secrets" / name).write_text("given\n")
    return subprocess.run(
        [
            Path(sys.executable).parent / "ansible-playbook",
            *(
                "--inventory",
                tmp_path / "hosts.yml",
                ROOT / "playbooks/remove_node.yml",
                "-e",
                "remove_node_host=node1",
            ),
            *arguments,
        ],
        env={
            **os.environ,
            "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
            "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link"),
        },
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )


def test_remove_node_rejects_before_it_reaches_a_host(tmp_path):
    done = remove(tmp_path, 5)
    assert done.returncode != 0
    assert "Without node1 in etcd, site.yml would reject the inventory" in done.stdout
    assert "Found:    4 members" in done.stdout
    assert """{"preflight_skip_rules": ["etcd_members"]}""" in done.stdout
    assert "unreachable=1" not in done.stdout
    # Accepted, it goes on to the hosts, which nobody can reach here.
    accepted = remove(tmp_path, 5, "-e", '{"preflight_skip_rules": ["etcd_members"]}')
    assert "site.yml would reject" not in accepted.stdout
    assert "Cannot connect to node1" in accepted.stdout
