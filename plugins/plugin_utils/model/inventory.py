# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Build the Cluster from Ansible's variables and the registered probes. This is the only untyped input of the model."""

# pylint cannot follow the relative import of the exceptions' base class.
# pylint: disable=bad-exception-cause
from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ...module_utils.errors import OperationError
from ...module_utils.host.apt.availability import UnavailablePackage
from ..ansible_adapter.variables import get_untemplated_vars
from ..builtin_types import to_builtin
from ..secret_references import reject_secret_references
from .cluster import Cluster, ClusterHost, Groups
from .facts import (
    Filesystem,
    HostFacts,
    InterfaceAddress,
    ListeningPort,
    PostgresqlDataDir,
    ServiceDataDir,
    UnreachablePort,
)
from .settings import Settings
from .variables import PROBE, READ_ONLY, VariableError, Variables


def parse_facts(probe: Mapping[str, Any]) -> HostFacts:
    """Return the facts in a result of the _host_probe module. Raises OperationError."""
    reject_secret_references(probe, "The result of a host's probe")
    clock = probe.get("clock")
    return HostFacts(
        release=probe["os"]["codename"],
        os_id=probe["os"]["id"],
        os_name=probe["os"]["name"],
        memory_mib=probe["memory_total_mib"],
        memory_limit_mib=probe["memory_mib"],
        cpus=probe["cpus_total"],
        synchronized=probe["time"]["synchronized"],
        clock=(clock["low"], clock["high"]) if clock else None,
        interfaces=[InterfaceAddress(**one) for one in probe["interfaces"]],
        listeners=[ListeningPort(**one) for one in probe["listeners"]],
        unreached=[UnreachablePort(**one) for one in probe["unreached"]],
        unavailable=[UnavailablePackage(**one) for one in probe.get("unavailable", ())],
        filesystems=[Filesystem(**one) for one in probe["filesystems"]],
        postgresql_dirs=[PostgresqlDataDir(**one) for one in probe["postgresql_dirs"]],
        etcd_dirs=[ServiceDataDir(**one) for one in probe["etcd_dirs"]],
        valkey_dirs=[ServiceDataDir(**one) for one in probe["valkey_dirs"]],
        ca_digests=frozenset(probe["authorities"]),
        secrets=frozenset(probe["secrets"]),
        is_recovering=bool(probe.get("recovery")),
        **{f"patroni_{key}": probe["patroni"][key] for key in ("scope", "data_dir", "real_dir")},
        **{key: probe[key] for key in ("architecture", "python", "systemd", "container", "address")},
        **{key: probe[key] for key in ("postgresql_version", "missing_locales")},
        **{key: probe[key] for key in ("claims", "candidates", "source_error") if key in probe},
        **probe["managed"],
    )


def load_host(
    loader: Any, raw: Mapping[str, Any], groups: Groups | None = None, facts: HostFacts | None = None
) -> ClusterHost:
    """Return the host that has these variables, by default with its latest probe. Its settings never generate secrets."""
    probe, groups = raw.get(PROBE), groups or to_builtin(raw["groups"])
    facts = facts or (parse_facts(to_builtin(probe)) if isinstance(probe, Mapping) and "os" in probe else None)
    variables = Variables(loader, {**raw, **READ_ONLY})
    variables.set_literal("groups", groups)
    host = ClusterHost(str(raw["inventory_hostname"]), groups, Settings(variables), facts)
    if facts:
        # Facts gathered in this run take precedence over cached facts.
        variables.set_literal("ansible_facts", {**raw.get("ansible_facts", {}), **facts.to_ansible_facts()})
        if host.is_platform_known:
            variables.set_literal("cluster_platform", host.platform.to_dict())
    return host


def load_inventory_host(
    loader: Any, hostvars: Any, name: str, groups: Groups | None = None, facts: HostFacts | None = None
) -> ClusterHost:
    """Return a host as it is outside any play."""
    raw = {**get_untemplated_vars(hostvars, name), "inventory_hostname": name, "hostvars": hostvars}
    return load_host(loader, raw, groups, facts)


def load_cluster(loader: Any, task_vars: Mapping[str, Any], facts: HostFacts | None = None) -> Cluster:
    """Return the cluster that the inventory describes outside any play. Raises OperationError."""
    groups = to_builtin(task_vars["groups"])
    return build_cluster(
        load_inventory_host(loader, task_vars["hostvars"], name, groups, facts) for name in groups["all"]
    )


def build_cluster(hosts: Iterable[ClusterHost]) -> Cluster:
    """Return the cluster that consists of all hosts of an inventory. Raises OperationError."""
    by_name, addresses = {host.name: host for host in hosts}, {}
    first = next(iter(by_name.values()))
    for name in first.inventory_groups["all"]:
        try:
            addresses[name] = by_name[name].address
        except VariableError as error:
            raise OperationError(f"{name}: {error.problem}", error.remedy) from error
    for host in by_name.values():
        # Evaluating the default would visit every host again for each host.
        if not host.settings.variables.is_overridden("cluster_addresses"):
            host.settings.variables.set_literal("cluster_addresses", addresses)
    return Cluster(by_name, {group: first.settings.list_group_hosts(group) for group in first.inventory_groups})
