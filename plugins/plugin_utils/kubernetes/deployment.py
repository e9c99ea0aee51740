# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Inventory data and kubernetes.yml options used to generate manifests. No I/O."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ...module_utils.errors import OperationError
from ..model.settings import Settings

Manifest = dict[str, Any]

# Service names must be RFC 1123 labels.
LABEL = re.compile(r"^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$")
QUANTITY = re.compile(r"^([0-9]+)(Mi|Gi|Ti)$")
MEBIBYTES = {"Mi": 1, "Gi": 1024, "Ti": 1024 * 1024}


@dataclass(frozen=True)
class PostgresqlSpec:
    """The inventory's PostgreSQL cluster.

    `settings` are those of the first member, and `parameters` are cluster-wide. `users` are the entries of patroni_users, each with a
    password. `hosts` are the addresses of the members, which are also the migration source.
    """

    settings: Settings = field(repr=False)
    major: int
    parameters: Mapping[str, Any]
    users: Sequence[Mapping[str, Any]]
    hosts: Sequence[str]
    replication_password: str = field(repr=False)

    @property
    def databases(self) -> Sequence[Mapping[str, Any]]:
        """The entries of patroni_databases, including those for applications."""
        return self.settings.declared_objects.databases


@dataclass(frozen=True)
class ValkeySpec:
    """The inventory's Valkey cluster. `instances` is the total count; `users` use the valkey role format, with passwords."""

    settings: Settings = field(repr=False)
    instances: int
    version: str
    users: Sequence[Mapping[str, Any]]
    admin_password: str = field(repr=False)
    replication_password: str = field(repr=False)


@dataclass(frozen=True)
class KubernetesTarget:
    """A cluster and its resolved kubernetes.yml options. An engine is None if it is not in the inventory."""

    name: str
    options: Mapping[str, Any]
    postgresql: PostgresqlSpec | None = None
    valkey: ValkeySpec | None = None

    @property
    def namespace(self) -> str:
        """The namespace for all resources."""
        return self.options["kubernetes_namespace"] or self.name

    @property
    def valkey_service(self) -> str:
        """The name of Valkey's headless Service, from which the names of its other resources are derived."""
        return f"{self.name}-valkey"

    @property
    def service_domain(self) -> str:
        """The DNS domain of the Services in the namespace."""
        return f"{self.namespace}.svc.{self.options['kubernetes_domain']}"

    def list_valkey_dns_names(self) -> list[str]:
        """Return the DNS names for the Valkey certificate: the service names and a wildcard for the pods."""
        service, inside = self.valkey_service, self.service_domain
        names = [service, f"{service}.{self.namespace}", f"{service}.{self.namespace}.svc", f"{service}.{inside}"]
        return [*names, f"*.{service}.{inside}", f"{service}-clients.{inside}", "localhost"]


def parse_mebibytes(name: str, quantity: str) -> int:
    """Convert a quantity to MiB. Raises OperationError naming the option if the quantity is invalid."""
    found = QUANTITY.match(quantity)
    if not found or not int(found[1]):
        raise OperationError(f"{name} is {quantity!r}. Expected a whole number of Mi, Gi or Ti, such as 4Gi.")
    return int(found[1]) * MEBIBYTES[found[2]]


def build_manifest(api: str, kind: str, deployment: KubernetesTarget, name: str, **content: Any) -> Manifest:
    """Return a manifest in the cluster's namespace."""
    labels = {"app.kubernetes.io/part-of": deployment.name, "app.kubernetes.io/managed-by": "holdfast"}
    return {
        "apiVersion": api,
        "kind": kind,
        "metadata": {"name": name, "namespace": deployment.namespace, "labels": labels},
        **content,
    }


def build_secret(deployment: KubernetesTarget, name: str, content: Mapping[str, str], kind: str = "Opaque") -> Manifest:
    """Return a Secret."""
    return build_manifest("v1", "Secret", deployment, name, type=kind, stringData=dict(content))


def build_object_name(*words: str) -> str:
    """Build a valid Kubernetes object name from PostgreSQL or inventory names."""
    return re.sub(r"[^a-z0-9-]+", "-", "-".join(words).lower()).strip("-")
