# SPDX-License-Identifier: Apache-2.0
"""The actions that read the cluster model get the inventory's values from it."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager
from ansible_collections.holdfast.persistence.plugins.action import _endpoints, _host_probe, _kubernetes_manifests
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.inventory import load_cluster
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.services import find_reachability_port
from support.plans import PASSWORDS

VARIABLES = {
    "cluster_vip": "192.0.2.100",
    "cluster_port_pgbouncer": 6433,
    "etcd_data_dir": "/srv/etcd",
    "applications": [{"name": "shop", "databases": ["shopdb"], "valkey": True}],
    "patroni_event_stores": [{"name": "shop", "database": "shopdb", "cdc": True}],
    "valkey_users": [{"name": "shop", "password": "given"}],
}


@pytest.fixture
def task_vars(tmp_path: Path) -> dict[str, Any]:
    hosts = {"hosts": {f"node{number}": {"ansible_host": f"192.0.2.{number}"} for number in (1, 2)}}
    groups = dict.fromkeys(("postgresql", "balancer", "valkey", "monitoring"), hosts)
    variables = {**PASSWORDS, **VARIABLES, "cluster_secrets_dir": str(tmp_path)}
    for user in ("shop", "shop_cdc", "shop_import", "shop_export"):
        (tmp_path / f"postgresql_user_{user}").write_text("generated")
    (tmp_path / "hosts.json").write_text(json.dumps({"all": {"vars": variables, "children": groups}}))
    inventory = InventoryManager(DataLoader(), [str(tmp_path / "hosts.json")])
    manager = VariableManager(DataLoader(), inventory)
    hostvars = HostVars(inventory, manager, DataLoader())
    return {**manager.get_vars(host=inventory.get_host("node1")), "hostvars": hostvars}


def test_endpoints(task_vars: dict[str, Any]) -> None:
    builder = _endpoints.EndpointBuilder(load_cluster(DataLoader(), task_vars))
    shop, consumer = builder.build_applications({"names": [], "path": "", "dest": "/out"})
    assert (shop.postgresql.hosts, shop.postgresql.port, shop.postgresql.password) == (
        ("192.0.2.100",),
        6433,
        "generated",
    )
    assert (len(shop.valkey.nodes), shop.valkey.password) == (4, "given")
    assert (consumer.postgresql.port, consumer.stream.slot) == (5000, "shop_cdc")


def test_kubernetes_deployment(task_vars: dict[str, Any]) -> None:
    deployment = _kubernetes_manifests.DeploymentBuilder(DataLoader(), task_vars, "trixie").build_deployment({})
    postgresql, valkey = deployment.postgresql, deployment.valkey
    assert (postgresql.major, postgresql.hosts) == (17, ["192.0.2.1", "192.0.2.2"])
    assert (postgresql.settings.ports["postgresql"], postgresql.settings.pgbouncer_default_pool_size) == (5432, 20)
    assert (valkey.instances, valkey.version, valkey.users[0]["password"]) == (4, "8.1", "given")


def test_probe_options(task_vars: dict[str, Any]) -> None:
    action = _host_probe.ActionModule(mock.Mock(args={"check_addresses": True}), mock.Mock(), None, DataLoader(), None)
    options = action._derive_probe_options(task_vars)
    assert (options["etcd_data_dirs"], options["postgresql_data_dirs"]) == (["/srv/etcd"], [])
    assert options["claims"] == {
        "address": "192.0.2.1",
        "vip": "192.0.2.100",
        "interface": "",
        "peers": ["192.0.2.2"],
        "port": 0,
    }
    assert {"host": "node2", "address": "192.0.2.2", "port": 8008} in options["targets"]
    assert "/var/lib/valkey" in options["paths"]
    assert find_reachability_port(load_cluster(DataLoader(), task_vars).hosts["node2"]) == 5432
