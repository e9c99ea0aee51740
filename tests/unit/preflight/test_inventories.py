# SPDX-License-Identifier: Apache-2.0
"""The shipped inventories load, and nothing can be said against them; others are read as an operator wrote them."""

from __future__ import annotations

import ast
import pathlib
import textwrap

import pytest
import yaml
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager
from ansible_collections.holdfast.persistence.plugins.action import _preflight as action
from ansible_collections.holdfast.persistence.plugins.action._preflight import (
    build_cluster_model,
    report_unreachable_hosts,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import first_inventory
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.cluster import GROUPS
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.inventory import parse_facts
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight import validation

ROOT = pathlib.Path(__file__).resolve().parents[3]

ARGUMENTS = {
    "extra_groups": [],
    "extra_variables": [],
    "free_mib": 2048,
}


def build_probe(address: str) -> dict:
    """Return what host_probe would return for a fresh machine."""
    return {
        "os": {"id": "debian", "codename": "trixie", "name": "Debian GNU/Linux 13 (trixie)"},
        "architecture": "x86_64",
        "python": "3.13.5",
        "memory_mib": 16000,
        "memory_total_mib": 16000,
        "cpus": 4,
        "cpus_total": 4,
        "managed": {"watchdog": {}},
        "systemd": True,
        "container": "",
        "time": {"synchronized": True, "wall": 0.0, "elapsed": 0.01},
        "clock": {"low": -0.05, "high": 0.05},
        "interfaces": [{"name": "eth0", "address": address, "prefix": 24}],
        "listeners": [{"port": 22, "address": "0.0.0.0", "process": "sshd", "directory": "/"}],
        "filesystems": [
            {"path": "/var/lib/postgresql", "mount": "/", "free_mib": 90000, "size_mib": 100000, "read_only": False}
        ],
        "postgresql_dirs": [],
        "etcd_dirs": [],
        "valkey_dirs": [],
        "patroni": {"scope": "", "data_dir": "", "real_dir": ""},
        "authorities": [],
        "secrets": [],
        "missing_locales": [],
        "postgresql_version": "",
        "unreached": [],
        "address": "",
    }


@pytest.fixture
def read():
    """Return a function that reads an inventory as the action does, all hosts being build_probe fresh machines."""

    def _read(source: pathlib.Path):
        loader = DataLoader()
        manager = InventoryManager(loader=loader, sources=[str(source)])
        variables = VariableManager(loader=loader, inventory=manager)
        hostvars = HostVars(manager, variables, loader)
        task_vars = {"groups": manager.get_groups_dict(), "hostvars": hostvars}
        for host in manager.hosts:
            address = hostvars[host].get("cluster_address") or hostvars[host].get("ansible_host") or ""
            variables.set_nonpersistent_facts(host, {"cluster_probe": build_probe(str(address))})
        return build_cluster_model(loader, task_vars, ARGUMENTS)

    return _read


@pytest.mark.parametrize("name", ["converged", "standard", "lab"])
def test_shipped_inventory_passes(read, name, tmp_path, monkeypatch):
    # `make lab` may have left a secret store in the checkout.
    monkeypatch.setenv("HOLDFAST_LAB_DIR", str(tmp_path))
    verdict = validation.run_preflight(read(ROOT / "inventories" / name))
    assert validation.format_problems([*verdict.problems, *verdict.warnings]) == ""


def test_running_ansible_core_is_checked(read, monkeypatch):
    monkeypatch.setattr(action, "__version__", "3.1.0rc1")
    (warning,) = validation.run_preflight(read(ROOT / "inventories/converged")).warnings
    assert warning.rule == "ansible_core_untested"
    assert "3.1" in warning.found


EXAMPLES = sorted((ROOT / "examples").glob("*.yml"))


@pytest.mark.parametrize("path", EXAMPLES, ids=lambda path: path.stem)
def test_example_inventory_passes(read, path):
    verdict = validation.run_preflight(read(path))
    assert validation.format_problems([*verdict.problems, *verdict.warnings]) == ""


def test_every_example_is_listed_in_the_readme():
    page = (ROOT / "examples/README.md").read_text(encoding="utf-8")
    assert len(EXAMPLES) >= 10
    assert [path.name for path in EXAMPLES if f"[`{path.name}`]({path.name})" not in page] == []


@pytest.mark.parametrize(
    ("name", "sizes"),
    [
        ("converged", {"etcd": 3, "postgresql": 3, "balancer": 3, "valkey": 3, "backup": 1}),
        ("standard", {"etcd": 3, "postgresql": 3, "balancer": 2, "valkey": 6, "backup": 1}),
    ],
)
def test_shipped_inventory_has_the_documented_groups_and_zones(read, name, sizes):
    inventory = read(ROOT / "inventories" / name)
    assert {group: len(inventory.list_hosts(group)) for group in GROUPS if inventory.list_hosts(group)} == sizes
    assert all(host.settings.cluster_zone for host in inventory.hosts.values())
    assert all(host.address.startswith("192.0.2.") for host in inventory.hosts.values())


@pytest.fixture
def write_inventory(tmp_path, read):
    """Return a function that writes an inventory of three machines with variables, and reads it."""

    def _write_inventory(text: str):
        variables = yaml.safe_load(textwrap.dedent(text))
        hosts = {f"node{number}": {"ansible_host": f"192.0.2.{number}"} for number in (1, 2, 3)}
        source = {"all": {"vars": variables, "children": {group: {"hosts": hosts} for group in ("etcd", "postgresql")}}}
        path = tmp_path / "hosts.yml"
        path.write_text(yaml.safe_dump(source), encoding="utf-8")
        return read(path)

    return _write_inventory


def test_templates_are_evaluated_for_each_host(write_inventory):
    inventory = write_inventory("""
        network: 198.51.100
        cluster_address: "{{ network }}.{{ inventory_hostname[-1] }}"
    """)
    assert [host.address for host in inventory.hosts.values()] == ["198.51.100.1", "198.51.100.2", "198.51.100.3"]


def test_variable_evaluation_error_is_reported_and_other_variables_are_still_validated(write_inventory):
    inventory = write_inventory("""
        cluster_vip: "{{ vip_of_the_site }}"
        patroni_timing: "{{ 'slow' }}"
    """)
    problems = {problem.rule: problem for problem in validation.run_preflight(inventory).problems}
    assert problems["template_error"].location == "node1, node2, node3/cluster_vip"
    assert "vip_of_the_site" in problems["template_error"].found
    assert problems["timing_profile"].found == "'slow'"


def test_role_defaults_apply_to_unset_variables(write_inventory):
    inventory = write_inventory("{}")
    assert [host.settings.cluster_name for host in inventory.hosts.values()] == ["holdfast"] * 3
    assert "cluster_name" not in inventory.hosts["node1"].settings.inventory_overrides


def test_probe_takes_precedence_over_cached_facts(write_inventory):
    # As a cache has it that another project filled before the host was upgraded.
    inventory = write_inventory("""
        ansible_facts: {distribution_release: buster}
        cluster_name: "on_{{ ansible_facts['distribution_release'] }}"
    """)
    assert [host.settings.cluster_name for host in inventory.hosts.values()] == ["on_trixie"] * 3


def test_validation_generates_no_secret(write_inventory, tmp_path):
    validation.run_preflight(write_inventory("{}"))
    assert not (tmp_path / ".secrets").exists()


def test_foreign_variable_is_never_evaluated(write_inventory):
    inventory = write_inventory("""
        site_secret: "{{ lookup('ansible.builtin.file', '/does/not/exist') }}"
    """)
    assert validation.run_preflight(inventory).problems == ()


def find_rule_names(tree):
    """Yield the names that code gives to problems: as `rule`, or to a function whose first parameter that is."""
    makers = {
        node.name
        for node in ast.walk(tree)
        if isinstance(node, ast.FunctionDef) and node.args.args[:1] and node.args.args[0].arg == "rule"
    }
    for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
        given = [keyword.value for keyword in call.keywords if keyword.arg == "rule"]
        if isinstance(call.func, ast.Name) and call.func.id in makers:
            given += call.args[:1]
        yield from (node.value for node in given if isinstance(node, ast.Constant))


def test_every_rule_registers_the_names_of_its_problems():
    directory = ROOT / "plugins" / "plugin_utils" / "preflight"
    sources = [*directory.glob("*.py"), ROOT / "plugins" / "action" / "_preflight.py"]
    named = {name for path in sources for name in find_rule_names(ast.parse(path.read_text(encoding="utf-8")))}
    # A function that reports one rule need not repeat its name.
    named |= {rule.names[0] for rule in validation.RULES if len(rule.names) == 1}
    assert sorted(named) == list(validation.RULE_NAMES)


def test_unreachable_host_is_rejected(sample):
    found = list(
        report_unreachable_hosts(sample.unprobed("node2", "node3").cluster, {"ansible_play_hosts_all": ["node2"]})
    )
    assert [(problem.rule, problem.hosts) for problem in found] == [("host_unreachable", ("node2",))]


def test_every_rule_is_documented():
    page = (ROOT / "docs" / "preflight.md").read_text(encoding="utf-8")
    rows = [line.split("`")[1] for line in page[page.index("## Rules") :].splitlines() if line.startswith("| `")]
    assert sorted(rows) == list(validation.RULE_NAMES)


def plan_first_inventory(entries: list[str], addresses: list[str], vip: str = "", **facts):
    hosts = first_inventory.parse_hosts(entries)
    probed = {name: parse_facts(build_probe(address) | facts) for name, address in zip(hosts, addresses, strict=True)}
    return first_inventory.plan_inventory(hosts, probed, "main", vip)


@pytest.mark.parametrize("count", range(1, 8))
def test_generated_inventory_passes_preflight(read, tmp_path, count):
    addresses = [f"192.0.2.{10 + number}" for number in range(1, count + 1)]
    plan = plan_first_inventory(addresses, addresses, "192.0.2.10")
    for name, text in first_inventory.render_files(plan, first_inventory.Login("deploy")).items():
        (tmp_path / name).write_text(text)
    verdict = validation.run_preflight(read(tmp_path / "inventory.yml"))
    assert verdict.problems == ()
    assert ("backup_single_copy" in [one.rule for one in verdict.warnings]) == (count <= 3)


def test_generated_inventory_uses_the_own_address_of_a_host_behind_nat():
    plan = plan_first_inventory(["203.0.113.7:2222"], ["192.0.2.11"])
    assert plan.hosts == {
        "node1": {"ansible_host": "203.0.113.7", "ansible_port": 2222, "cluster_address": "192.0.2.11"}
    }


@pytest.mark.parametrize(
    ("entries", "more", "message"),
    [
        (["db1", "192.0.2.11"], {}, "Several entries of init_hosts have the address 192.0.2.11"),
        (["two words"], {}, "init_hosts contains 'two words'"),
        (["db1"], {"vip": "198.51.100.1"}, "Choose an unused address in 192.0.2.0/24"),
        (["db1"], {"address": "192.0.2.11"}, "db1 already belongs to a cluster"),
    ],
)
def test_no_inventory_is_generated_for_bad_input(entries, more, message):
    with pytest.raises(OperationError, match=message):
        plan_first_inventory(entries, ["192.0.2.11"] * len(entries), **more)
