# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Convert an object storage repository to Barman Cloud plugin manifests. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.errors import OperationError
from .deployment import KubernetesTarget, Manifest, PostgresqlSpec, build_manifest, build_secret

PLUGIN = "barman-cloud.cloudnative-pg.io"
NONE = "none"
OBJECT_STORES = ("s3", "azure")


def select_repository(deployment: KubernetesTarget, postgresql: PostgresqlSpec) -> Mapping[str, Any] | None:
    """Return the backup repository, or None if backups are disabled. Raises OperationError."""
    name = deployment.options["kubernetes_backup_repository"]
    if name == NONE:
        return None
    fitting = {one["name"]: one for one in postgresql.settings.pgbackrest_repositories if one["type"] in OBJECT_STORES}
    if name and name not in fitting:
        raise OperationError(
            f"kubernetes_backup_repository is {name}. Choose from {', '.join([*fitting, NONE])}",
            "Only s3 and azure repositories are accessible from Kubernetes.",
        )
    if not fitting:
        raise OperationError(
            "pgbackrest_repositories has no s3 or azure repository for Kubernetes backups",
            f"Add one, or set kubernetes_backup_repository={NONE} to deploy without backups.",
        )
    return fitting[name] if name else next(iter(fitting.values()))


def build_manifests(deployment: KubernetesTarget, postgresql: PostgresqlSpec) -> list[Manifest]:
    """Return the Secret, ObjectStore and ScheduledBackup, or an empty list if backups are disabled. Raises OperationError."""
    repository = select_repository(deployment, postgresql)
    if repository is None:
        return []
    name = f"{deployment.name}-backup"
    build_config = _build_s3_config if repository["type"] == "s3" else _build_azure_config
    # Use a separate directory, because the Barman and pgBackRest formats are incompatible.
    destination, content = build_config(repository, name, f"kubernetes/{deployment.name}")
    configuration = {**destination, "wal": {"compression": "gzip"}, "data": {"compression": "gzip"}}
    days = repository.get("retention_full") if repository.get("retention_full_type") == "time" else None
    retention = f"{days}d" if days else deployment.options["kubernetes_backup_retention"]
    scheduled = {
        "cluster": {"name": deployment.name},
        "schedule": deployment.options["kubernetes_backup_schedule"],
        "method": "plugin",
        "pluginConfiguration": {"name": PLUGIN},
        "target": "prefer-standby",
        "backupOwnerReference": "self",
        "immediate": True,
    }
    store = {"retentionPolicy": retention, "configuration": configuration}
    return [
        *([build_secret(deployment, name, content)] if content else []),
        build_manifest("barmancloud.cnpg.io/v1", "ObjectStore", deployment, name, spec=store),
        build_manifest("postgresql.cnpg.io/v1", "ScheduledBackup", deployment, name, spec=scheduled),
    ]


def _build_s3_config(repository: Mapping[str, Any], secret: str, directory: str) -> tuple[Manifest, dict[str, str]]:
    """Return the destination, and the content of the Secret that it refers to."""
    where = {
        "destinationPath": f"s3://{repository['bucket']}/{directory}",
        "endpointURL": f"https://{repository['endpoint']}:{repository.get('port') or 443}",
    }
    if (repository.get("key_type") or "shared") != "shared":
        return {**where, "s3Credentials": {"inheritFromIAMRole": True}}, {}
    content = {"ACCESS_KEY_ID": repository["key"], "ACCESS_SECRET_KEY": repository["key_secret"]}
    if repository.get("region"):
        content["REGION"] = repository["region"]
    fields = {"ACCESS_KEY_ID": "accessKeyId", "ACCESS_SECRET_KEY": "secretAccessKey", "REGION": "region"}
    return {**where, "s3Credentials": {fields[key]: {"name": secret, "key": key} for key in content}}, content


def _build_azure_config(repository: Mapping[str, Any], secret: str, directory: str) -> tuple[Manifest, dict[str, str]]:
    account = repository["account"]
    host = repository.get("endpoint") or "blob.core.windows.net"
    where = {"destinationPath": f"https://{account}.{host}/{repository['container']}/{directory}"}
    if repository.get("key_type") == "auto":
        return {**where, "azureCredentials": {"inheritFromAzureAD": True}}, {}
    key = "storageSasToken" if repository.get("key_type") == "sas" else "storageKey"
    credentials = {"storageAccount": {"name": secret, "key": "ACCOUNT"}, key: {"name": secret, "key": "KEY"}}
    return {**where, "azureCredentials": credentials}, {"ACCOUNT": account, "KEY": repository["key"]}
