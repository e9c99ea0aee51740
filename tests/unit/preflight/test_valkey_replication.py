# SPDX-License-Identifier: Apache-2.0
"""Preflight rules of Valkey's replication mode."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.facts import ServiceDataDir


@pytest.fixture
def replicated(sample):
    return sample.variables(valkey_mode="replication", valkey_instances=[{"port": 7001}])


@pytest.mark.parametrize(
    ("variables", "rules"),
    [
        ({}, []),
        ({"valkey_instances": [{"port": 7001}, {"port": 7002}]}, ["valkey_one_instance"]),
        ({"valkey_instances": [{"port": 7001, "slots": "0-9"}]}, ["valkey_cluster_setting"]),
        ({"valkey_migration": "keys"}, ["valkey_cluster_setting"]),
        ({"valkey_settings": {"cluster-databases": 2}}, ["valkey_cluster_setting"]),
        ({"valkey_instances": [{"port": 6379}]}, ["port_clash"]),
        ({"cluster_port_valkey_sentinel": 6432}, ["port_clash"]),
    ],
)
def test_settings(replicated, variables, rules):
    assert replicated.variables(**variables).rules() == rules


def test_hosts(replicated):
    assert replicated.groups(valkey=tuple(f"node{n}" for n in range(1, 7))).only("valkey_sentinels").warning is False
    assert "valkey_address" in replicated.variables("node1", cluster_address="node1.example").rules()


@pytest.mark.parametrize(
    ("mode", "port", "rules"),
    [
        ("replication", 7001, []),
        ("cluster", 7001, ["valkey_mode_changed"]),
        ("replication", 7005, ["valkey_port_changed"]),
    ],
)
def test_existing_installation(replicated, mode, port, rules):
    assert replicated.probe(valkey_dirs=(ServiceDataDir(f"/var/lib/valkey/{port}", True, True, mode),)).rules() == rules
