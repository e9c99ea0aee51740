# SPDX-License-Identifier: Apache-2.0
"""Preflight and the playbook contracts reject text that would not work, with one error that shows no secret."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager
from ansible_collections.holdfast.persistence.plugins.action import _playbook_spec, _preflight
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.playbook_spec.specification import parse_spec
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight import validation
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets.rotation import list_weak_passwords
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
SECRET = "Zm9vYmFyYmF6cXV4MTIz"
DOTTED = {
    "name": "s3",
    "type": "s3",
    "bucket": "example.org",
    "endpoint": "localhost",
    "region": "a",
    "key_type": "auto",
}


def load(directory: Path, host: str, variables: dict[str, Any]) -> tuple[DataLoader, dict[str, Any]]:
    """Return the loader and the task variables for the inventory of a one-host cluster."""
    hosts = {"hosts": {host: {"ansible_host": "192.0.2.1"}}}
    groups = dict.fromkeys(("etcd", "postgresql", "balancer", "valkey", "monitoring"), hosts)
    variables["cluster_secrets_dir"] = str(directory / "secrets")
    (directory / "hosts.yml").write_text(yaml.safe_dump({"all": {"vars": variables, "children": groups}}))
    loader = DataLoader()
    manager = InventoryManager(loader=loader, sources=[str(directory / "hosts.yml")])
    task_vars = {
        "groups": manager.get_groups_dict(),
        "hostvars": HostVars(manager, VariableManager(loader, manager), loader),
    }
    return loader, task_vars


def check(directory: Path, host: str = "db1", **variables: Any) -> list[Any]:
    """Return the problems that preflight finds in the inventory of a one-host cluster."""
    loader, task_vars = load(directory, host, variables)
    inventory = _preflight.build_cluster_model(
        loader, task_vars, {"extra_groups": [], "extra_variables": [], "free_mib": 0}
    )
    return list(
        validation.run_preflight(
            inventory, ["etcd_single", "valkey_primaries", "valkey_placement", "valkey_majority"]
        ).problems
    )


def user(**keys: Any) -> list[dict[str, Any]]:
    return [{"name": "app", **keys}]


@pytest.mark.parametrize(
    ("place", "value", "found"),
    [
        ("patroni_users[0].password", user(password=f"{SECRET}\n"), "ends with a line break"),
        ("patroni_users[0].password", user(password=f"{SECRET} "), "ends with a space"),
        ("patroni_users[0].password", user(password=f"e\u0301{SECRET}"), "a hidden value"),
        ("patroni_users[0].password", user(password=123456789012345), "a number"),
        ("patroni_users[0].password", user(password=SECRET + "ä" * 119), "longer than 256 bytes"),
        ("cluster_patroni_password", SECRET * 13, "longer than 256 bytes"),
        ("cluster_etcd_root_password", SECRET + "x" * 53, "longer than 72 bytes"),
        ("etcd_users[0].password", user(password=SECRET * 4), "longer than 72 bytes"),
        ("patroni_users[0].name", user(name="a" * 64), "'aaa"),
        ("patroni_users[0].name", user(name="team/app"), "'team/app'"),
        ("patroni_users[0].expires", user(expires="2030-02-30"), "'2030-02-30'"),
        ("valkey_users[0].name", user(name="order app"), "'order app'"),
        ("valkey_users[0].password", user(password=f"{SECRET}\r\n"), "ends with a line break"),
        ("valkey_users[0].rules", user(rules=f"read >{SECRET}"), "a hidden value"),
        ("cluster_valkey_admin_password", f"{SECRET}\n", "ends with a line break"),
        ("cluster_postgresql_replication_password", f"{SECRET}\\", "a hidden value"),
        ("cluster_postgresql_superuser_password", f"{SECRET}ä", "a hidden value"),
        ("cluster_name", "my cluster", "'my cluster'"),
        ("cluster_name", ["orders"], "a list"),
        ("cluster_tls_dir", "/etc/ssl/orders/", "'/etc/ssl/orders/'"),
        ("etcd_data_dir", "/srv/etcd data", "'/srv/etcd data'"),
        ("etcd_extra_environment", {f"ETCD_X={SECRET}": ""}, "the key 'ETCD_X=...'"),
        ("patroni_application_networks[0]", ["192.0.2.7"], "'192.0.2.7'"),
        ("patroni_hba[0]", ["hostssl shop app 192.0.2.7 md5"], "CIDR"),
        ("patroni_hba[0]", ["hostssl shop app 192.0.2.7/32 md5\n"], "ends with a line break"),
        ("patroni_hba[0]", ["hostssl shop app 192.0.2.7/32 md5\u00a0"], "ends with a space"),
        ("patroni_parameters.work_mem", {"work_mem": "4MB\n"}, "ends with a line break"),
        ("patroni_databases[0].name", [{"name": "order db"}], "'order db'"),
        ("patroni_databases[0].name", [{"name": "o" * 60}], "is too long"),
        ("monitoring_remote_write[0].basic_auth.password", [{"basic_auth": {"password": f"{SECRET}\n"}}], "line break"),
        ("backup_jobs[0].calendar", [{"name": "a", "kind": "logical", "calendar": "each night"}], "'each night'"),
        ("backup_jobs[0].name", [{"name": "Nightly", "kind": "prune", "calendar": "daily"}], "'Nightly'"),
        (
            "backup_offsite[0].endpoint",
            [{"name": "a", "type": "s3", "bucket": "b", "endpoint": "http://[x"}],
            "a hidden value",
        ),
        ("applications[0].name", [{"name": "../up", "valkey": True}], "'../up'"),
        ("patroni_logical_slots[0].name", [{"name": "Feed", "state": "absent"}], "'Feed'"),
        ("tls_clients[0].name", [{"name": "../ca"}], "'../ca'"),
    ],
    ids=lambda value: value if isinstance(value, str) and SECRET not in value else "",
)
def test_invalid_text_is_rejected_once(tmp_path: Path, place: str, value: Any, found: str) -> None:
    (problem,) = check(tmp_path, **{place.replace("[", ".").split(".")[0]: value})
    assert problem.subject == place
    assert found in problem.found
    assert SECRET not in validation.format_problems([problem])


def test_bucket_that_pgbackrest_rejects_is_rejected(tmp_path: Path) -> None:
    (problem,) = check(tmp_path, pgbackrest_repositories=[DOTTED])
    assert problem.subject == "pgbackrest_repositories[0].bucket"


@pytest.mark.parametrize(
    ("own", "shared"), [({"s3-verify-ssl": "n"}, {}), ({}, {"repo1-storage-verify-tls": "n"})], ids=["alias", "global"]
)
def test_bucket_with_dots_is_accepted_without_tls_verification(
    tmp_path: Path, own: dict[str, str], shared: dict[str, str]
) -> None:
    assert check(tmp_path, pgbackrest_repositories=[{**DOTTED, "options": own}], pgbackrest_options=shared) == []


def test_text_that_works_is_accepted(tmp_path: Path) -> None:
    password = "Käse 'brot'  \"#1\" \\ $HOME; 100%"
    variables = {
        "zone": "Rack 1",
        "patroni_users": user(name="Jo O'Neil@example.org", password=password, expires="Jan 31 2030"),
        "valkey_users": user(name="app:worker", password=password, rules="~app:*\n+@read\n"),
        "cluster_valkey_replication_password": password,
        "patroni_parameters": {"log_line_prefix": "%m [%p] ", "work_mem": 4096, "jit": False},
        "monitoring_receiver": {"slack_configs": [{"text": "two\nlines\n"}]},
    }
    assert check(tmp_path, "DB_1.example.org", **variables) == []


@pytest.mark.parametrize("name", ["db 1", "db#1", "bücher", "d" * 40 + "." + "b" * 40])
def test_invalid_host_name_is_rejected(tmp_path: Path, name: str) -> None:
    assert [problem.subject for problem in check(tmp_path, name)] == ["inventory_hostname"]


@pytest.mark.parametrize("file", ["patroni", "valkey_user_app", "valkey_admin.next"])
@pytest.mark.parametrize(
    "content", [f"{SECRET}\n# rotated in May\n".encode(), f"\ufeff{SECRET}".encode(), SECRET.encode("utf-16"), b"\n"]
)
def test_invalid_secret_file_is_rejected(tmp_path: Path, file: str, content: bytes) -> None:
    (tmp_path / "secrets").mkdir(mode=0o700)
    for name, text in {file: content, "etcd_root": f"{SECRET}\r\n".encode(), "notes": b"not\na secret"}.items():
        (tmp_path / "secrets" / name).write_bytes(text)
    (problem,) = check(tmp_path, valkey_users=user())
    assert problem.subject == str(tmp_path / "secrets" / file)
    assert SECRET not in validation.format_problems([problem])


@pytest.mark.parametrize(
    ("playbook", "place", "value"),
    [
        ("clone", "clone_source.passphrase", {"cluster_name": "orders", "passphrase": f"{SECRET}\n"}),
        ("clone", "clone_sql[0].database", [{"database": "shop\n", "query": "SELECT\n1"}]),
        ("restore_logical", "restore_into", "d" * 64),
        ("events_export", "events_export_recipients[0]", f"AGE-SECRET-KEY-{SECRET}"),
    ],
    ids=["passphrase", "database", "long", "recipient"],
)
def test_invalid_playbook_variable_is_rejected(playbook: str, place: str, value: Any) -> None:
    name = place.replace("[", ".").split(".")[0]
    options = yaml.safe_load((ROOT / f"playbooks/specs/{playbook}.yml").read_text())["argument_specs"]["main"][
        "options"
    ]
    with pytest.raises(OperationError) as caught:
        _playbook_spec.ActionModule._get_option_or_default(name, options[name], {"db1": {name: value}})
    assert str(caught.value).startswith(f"{place} is ")
    assert SECRET not in str(caught.value)


def run_playbook(directory: Path, playbook: str, **variables: Any) -> str:
    """Run a playbook for a host that refuses connections, and return the output."""
    hosts = {"hosts": {"db1": {"ansible_host": "127.0.0.1", "ansible_port": 1}}}
    groups = dict.fromkeys(("etcd", "postgresql", "valkey", "backup"), hosts)
    (directory / "hosts.yml").write_text(yaml.safe_dump({"all": {"vars": variables, "children": groups}}))
    done = subprocess.run(
        [Path(sys.executable).parent / "ansible-playbook", "-i", "hosts.yml", ROOT / f"playbooks/{playbook}.yml"],
        env={**os.environ, "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link")},
        cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False,
    )  # fmt: skip
    return done.stdout + done.stderr


def test_playbook_without_preflight_rejects_invalid_text(tmp_path: Path) -> None:
    output = run_playbook(tmp_path, "rotate_passwords", valkey_users=user(password=f"{SECRET}\n"))
    assert "Nothing was changed. valkey_users[0].password is a hidden value that ends with a line break" in output
    assert SECRET not in output


@pytest.mark.parametrize(
    ("playbook", "variables", "places"),
    [
        ("restore_postgresql", {"patroni_users": user(password=f"{SECRET}\n")}, ["patroni_users[0].password"]),
        ("restore_logical", {"patroni_users": user(password=f"{SECRET}\n")}, ["patroni_users[0].password"]),
        ("kubernetes", {"valkey_users": user(name="order app")}, ["valkey_users[0].name"]),
        ("endpoints", {"applications": user(name="../up")}, ["applications[0].name"]),
        ("remove_node", {"zone": "{a}"}, ["cluster_zone"]),
        ("update", {"etcd_data_dir": "/srv/etcd data", "preflight_skip_rules": ["invalid_text"]}, []),
        # An emergency must not wait for the correction of a value that the playbook does not write.
        ("restore_postgresql", {"valkey_users": user(name="order app")}, []),
        ("switchover", {"patroni_users": user(password=f"{SECRET}\n")}, []),
    ],
)
def test_playbook_validates_the_role_variables_that_it_writes(
    tmp_path: Path, playbook: str, variables: dict[str, Any], places: list[str]
) -> None:
    validation = parse_spec(playbook, read_yaml(ROOT / f"playbooks/specs/{playbook}.yml")).validation
    errors = _playbook_spec.find_grammar_violations(
        tuple(validation.written_prefixes), *load(tmp_path, "db1", variables)
    )
    assert [error.split()[0] for error in errors] == places


@pytest.mark.parametrize(("name", "password"), [("patroni", f"{SECRET}ä"), ("postgresql_replication", f"{SECRET}\\")])
def test_prepared_password_has_the_grammar_of_its_secret(name: str, password: str) -> None:
    assert list_weak_passwords({f"/secrets/{name}.next": password})
    assert not list_weak_passwords({"/secrets/postgresql_user_app.next": password})


@pytest.mark.parametrize(("version", "rules"), [("2.55", ["pgbackrest_repository"]), ("2.58", [])])
def test_path_style_bucket_with_dots_needs_a_recent_pgbackrest(sample: Any, version: str, rules: list[str]) -> None:
    declared = sample.variables(pgbackrest_repositories=[{**DOTTED, "uri_style": "path"}])
    assert declared.probe(versions={"pgbackrest": version}).rules() == rules
    assert declared.probe(candidates={"pgbackrest": f"{version}.1-1"}).rules() == rules
