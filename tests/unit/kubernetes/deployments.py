# SPDX-License-Identifier: Apache-2.0
"""Tiers that tests render."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml
from ansible.parsing.dataloader import DataLoader
from ansible_collections.holdfast.persistence.plugins.plugin_utils.kubernetes.deployment import (
    KubernetesTarget,
    PostgresqlSpec,
    ValkeySpec,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.settings import Settings
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.variables import Variables

ROOT = Path(__file__).resolve().parents[3]
SPEC = yaml.safe_load((ROOT / "playbooks/specs/kubernetes.yml").read_text())["argument_specs"]["main"]["options"]
STORE = {
    "name": "offsite",
    "type": "s3",
    "bucket": "orders",
    "endpoint": "s3.example.com",
    "region": "eu-central-1",
    "key": "id",
    "key_secret": "s3-secret",
    "retention_full": 30,
    "retention_full_type": "time",
}
CERTIFICATES = {name: {"ca.crt": "ca", "tls.crt": "crt", "tls.key": "key"} for name in ("valkey", "machines")}


def build_spec(kind: Any, given: dict[str, Any]) -> Any:
    """Return a spec from its fields and from role variables."""
    variables = {name: value for name, value in given.items() if name.startswith(("patroni_", "pg", "valkey_"))}
    fields = {name: value for name, value in given.items() if name not in variables}
    return kind(Settings(Variables(DataLoader(), variables)), **fields)


def postgresql(**changes: Any) -> PostgresqlSpec:
    """Return three members with a database."""
    usual: dict[str, Any] = {
        "major": 17,
        "parameters": {"max_connections": 200, "archive_command": "/bin/true", "ssl": "on", "log_lock_waits": True},
        "users": [
            {"name": "orderuser", "password": "user-secret", "flags": ["CREATEDB", "NOSUPERUSER"]},
            {"name": "streaming_replica", "password": "unused", "flags": ["LOGIN", "REPLICATION"]},
        ],
        "patroni_databases": [
            {"name": "order_db", "owner": "orderuser", "extensions": ["pg_trgm"], "schemas": ["akka_journal"]}
        ],
        "hosts": ["192.0.2.31", "192.0.2.32", "192.0.2.33"],
        "pgbackrest_repositories": [{"name": "main", "type": "host"}, STORE],
        "patroni_replication_networks": ["198.51.100.0/24"],
        "patroni_application_networks": ["198.51.100.0/24"],
        "replication_password": "replication-secret",
    }
    return build_spec(PostgresqlSpec, {**usual, **changes})


def valkey(**changes: Any) -> ValkeySpec:
    """Return six servers with a user."""
    usual: dict[str, Any] = {
        "instances": 6,
        "valkey_replicas": 1,
        "version": "8.1",
        "users": [{"name": "orderapp", "password": "app-secret"}],
        "valkey_user_rules": "~* &* +@all -@admin",
        "valkey_node_timeout": 5000,
        "valkey_require_full_coverage": False,
        "valkey_maxmemory_policy": "noeviction",
        "valkey_appendonly": True,
        "valkey_appendfsync": "everysec",
        "valkey_save": ["900 1"],
        "admin_password": "admin-secret",
        "replication_password": "link-secret",
    }
    return build_spec(ValkeySpec, {**usual, **changes})


def tier(**options: Any) -> KubernetesTarget:
    """Return both engines with options of kubernetes.yml."""
    defaults = {name: option["default"] for name, option in SPEC.items()}
    chosen = {**defaults, "kubernetes_image": "example/holdfast:0.2.0", **options}
    return KubernetesTarget("orders", chosen, postgresql(), valkey())


def variants() -> dict[str, KubernetesTarget]:
    """Return a tier for every branch of the rendering."""
    found = {f"bootstrap {kind}": tier(kubernetes_bootstrap=kind) for kind in ("new", "import", "replica")}
    found["promoted"] = tier(kubernetes_bootstrap="replica", kubernetes_promoted=True)
    found["no backups"] = tier(kubernetes_backup_repository="none")
    chosen = {"kubernetes_spread": "preferred", "kubernetes_storage_class": "fast", "kubernetes_pod_monitor": True}
    found["options"] = tier(
        **chosen, kubernetes_postgresql_image="example/postgresql:17", kubernetes_valkey_image="example/valkey:8"
    )
    azure = {"name": "blob", "type": "azure", "account": "a", "container": "c", "key": "azure-secret"}
    for kind in ("shared", "sas", "auto"):
        repositories = [{**azure, "key_type": kind}]
        found[f"azure {kind}"] = KubernetesTarget(
            "orders", tier().options, postgresql(pgbackrest_repositories=repositories), valkey(version="9.1")
        )
    found["one member"] = KubernetesTarget(
        "orders", tier().options, postgresql(hosts=["192.0.2.31"], patroni_databases=[]), None
    )
    found["synchronous"] = KubernetesTarget(
        "orders",
        tier().options,
        postgresql(patroni_synchronous_mode="synchronous", patroni_synchronous_mode_strict=True),
        None,
    )
    found["valkey alone"] = KubernetesTarget("orders", tier().options, None, valkey())
    return found
