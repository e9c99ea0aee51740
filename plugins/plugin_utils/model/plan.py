# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Build a host's plan: its desired state as plain data, with one section per role. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...module_utils.errors import AggregateError
from ...module_utils.host.files import secret_store
from ..applications.entries import LISTS, SOURCES
from . import (
    backup,
    balancer,
    checks,
    etcd,
    monitoring,
    operating_system,
    patroni,
    role_specs,
    secrets,
    tls,
    type_checks,
    valkey,
)
from .cluster import GROUPS, Cluster, ClusterHost, Section, include_if
from .services import list_systemd_units
from .settings import DECLARED
from .variables import VariableError

# Builders for the derived values that each role needs in addition to its own variables.
SECTIONS: dict[str, Callable[[Cluster, ClusterHost], Section]] = {
    "host": operating_system.build_plan_section,
    "tls": tls.build_plan_section,
    "etcd": etcd.build_plan_section,
    "patroni": patroni.build_plan_section,
    "pgbouncer": balancer.build_pgbouncer_section,
    "haproxy": balancer.build_haproxy_section,
    "pgbackrest": backup.build_pgbackrest_section,
    "backup": backup.build_plan_section,
    "valkey": valkey.build_plan_section,
    "monitoring": monitoring.build_plan_section,
}


def build_host_plan(cluster: Cluster, host: ClusterHost, applications: Sequence[str] = ()) -> Section:
    """Return a host's plan, which contains no secrets. Raises OperationError.

    The variable ROLE_NAME becomes key NAME in section ROLE. The `cluster` role's variables are at the top level.
    If the host has not been probed, the key `platform` and everything that depends on it are missing.
    applications lists the entries added for applications in earlier runs.
    """
    probed = {"platform": host.platform.to_dict(), "release": host.facts.release} if host.facts else {}
    variables = {role: _collect_role_variables(host, role) for role in ("cluster", *SECTIONS)}
    host.settings.declared_objects.reject_conflicts()
    return {
        **variables["cluster"],
        **probed,
        "releases": [name for name, one in role_specs.load_os_releases().items() if one["os"] == "debian"],
        "groups": {name: cluster.list_host_names(name) for name in ("all", *GROUPS)},
        "down": {name: cluster.list_down_hosts(host, name) for name in ("all", *GROUPS)},
        "managed_hosts": cluster.managed_host_names,
        "group_addresses": {name: cluster.map_host_addresses(host, name) for name in GROUPS},
        "former_addresses": cluster.former_addresses,
        "ports": host.ports,
        "sandbox": role_specs.load_role_vars()["cluster_sandbox"],
        "timing": role_specs.load_timing_profiles()[host.settings.patroni_timing],
        "units": list_systemd_units(host),
        "archiving": host.is_archiving_wal,
        "ca_cert": host.locate_certificate("ca.crt"),
        "applications": _build_applications_section(host, applications),
        "secrets": _build_secrets_section(host),
        "checks": checks.build_plan_section(cluster, host),
        **{role: {**variables[role], **section(cluster, host)} for role, section in SECTIONS.items()},
    }


def _collect_role_variables(host: ClusterHost, role: str) -> Section:
    """Return a role's variables without its prefix. Raises OperationError if a host that is about to be configured has a bad value."""
    settings: Section = {}
    problems: list[str] = []
    for name, option in role_specs.load_options_by_role()[role].items():
        if (name in DECLARED and DECLARED[name].is_sensitive) or role_specs.is_secret_variable(option):
            settings[name] = secrets.build_variable_ref(name)
            continue
        try:
            settings[name] = value = host.settings.evaluate_variable(name)
        except VariableError:
            # It may depend on facts.
            if host.facts:
                raise
            continue
        problems += map(str, type_checks.find_type_errors(name, value, option))
        if "choices" in option and not isinstance(value, list) and value not in option["choices"]:
            problems.append(f"{name} is {value!r}. Choose from {', '.join(map(str, option['choices']))}")
    if problems and host.facts:
        raise AggregateError(problems)
    # The sections already contain these lists, including the entries added for applications.
    return {name.removeprefix(f"{role}_"): value for name, value in settings.items() if name not in (*LISTS, *SOURCES)}


def _build_applications_section(host: ClusterHost, recorded: Sequence[str]) -> Section:
    """Return the application users and certificates to record, and the leftovers of removed applications."""
    settings = host.settings
    added = settings.declared_objects.added
    retired = [line for line in recorded if line not in settings.declared_objects.names]
    passwords = ("{}", "{}.next", "{}.previous")
    templates = {
        "patroni_users": [f"postgresql_user_{name}" for name in passwords],
        "valkey_users": [*(f"valkey_user_{name}" for name in passwords), f"{secrets.SUPPLIED}/valkey_user_{{}}"],
        "tls_clients": [f"tls/clients/{{}}{suffix}" for suffix in (".key", ".crt", ".der", ".p12", ".p12.password")],
    }
    pairs = [line.split(" ", 1) for line in retired]
    return {
        "unrecorded": [line for line in added if line not in recorded],
        # An entry that the inventory now lists itself no longer belongs to an application.
        "obsolete": [line for line in recorded if line not in added],
        "retired": retired,
        "retired_users": [name for kind, name in pairs if kind == "patroni_users"],
        "retired_secrets": [template.format(name) for kind, name in pairs for template in templates[kind]],
        "retired_files": [
            f"{settings.cluster_secrets_dir}/endpoints/{name}" for kind, name in pairs if kind == "tls_clients"
        ],
    }


def _build_secrets_section(host: ClusterHost) -> Section:
    # No service on these hosts stores them in plain text, so the host keeps them for recover_secrets.yml.
    kept = {"etcd": "etcd_root", "valkey": "valkey_admin"}
    sentinel = include_if(
        host.has_valkey_replication and host.is_in_group("valkey"), "valkey_sentinel", "valkey_sentinel_check"
    )
    return {
        "host_paths": [secret_store.get_path(host.settings.cluster_name)],
        "supplied": secrets.build_supplied_refs(host.settings),
        "names": secrets.build_secret_names_ref(),
        "kept": {name: secrets.build_password_ref(name) for group, name in kept.items() if host.is_in_group(group)}
        | {name: secrets.build_generated_secret_ref(name) for name in sentinel},
    }
