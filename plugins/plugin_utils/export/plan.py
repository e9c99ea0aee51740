# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Build an inventory from host facts. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ...module_utils.inventory import content, valkey
from ...module_utils.inventory.model import Host, Note, Part, Plan, common, listing, unlike_default
from ...module_utils.refusal import Refusal
from ..preflight.model import KNOWN_GROUPS
from ..preflight.network import parse_address
from . import balancer, hba, settings

# Patroni configuration sections for DCS types other than etcd.
_STORES = ("consul", "exhibitor", "kubernetes", "raft", "zookeeper")
_OWN_SECRETS = (
    ("superuser", "cluster_postgresql_superuser_password", "postgresql_superuser"),
    ("replication", "cluster_postgresql_replication_password", "postgresql_replication"),
    ("rewind", "cluster_postgresql_rewind_password", "postgresql_rewind"),
)
# The user names that this collection configures for Patroni.
_OWN_NAMES = {"superuser": "postgres", "replication": "replicator", "rewind": "rewinder"}


def plan(hosts: Sequence[Host], defaults: Mapping[str, Any], fixed: Mapping[str, Any]) -> Plan:
    """Build the inventory, given the role defaults and role vars (`fixed`). Raises Refusal."""
    _refuse_nothing(hosts)
    names = _names(hosts)
    named = {names[host.name]: host for host in hosts}
    patroni = {name: host for name, host in named.items() if host.patroni}
    cluster_name = _cluster_name(patroni)
    known = {**defaults, "__patroni_parameters": fixed["__patroni_parameters"]}
    parts = {"cluster": _cluster(named, patroni, fixed)}
    if patroni:
        parts["postgresql"] = _postgresql(named, patroni, known, fixed)
    pools = {name: host for name, host in named.items() if host.facts.get("pgbouncer") or host.facts.get("haproxy")}
    if pools:
        real = [each["name"] for each in parts.get("postgresql", Part()).variables.get("patroni_databases", [])]
        parts["balancer"] = balancer.plan(pools, real, defaults)
    servers = {name: host for name, host in named.items() if any(server["cluster_enabled"] for server in host.valkey)}
    parts["valkey"] = valkey.plan({name: host for name, host in named.items() if host.valkey}, defaults)
    groups, reported = _groups(named, patroni, pools, servers)
    variables = {area: dict(part.variables) for area, part in parts.items()}
    variables["cluster"] |= unlike_default({"cluster_name": cluster_name or None}, defaults)
    _beside_the_name(variables)
    return Plan(
        name=cluster_name or "valkey",
        hosts={name: _merged([part.hosts.get(name, {}) for part in parts.values()]) for name in named},
        groups=groups,
        variables={area: found for area, found in variables.items() if found},
        notes=(*(note for part in parts.values() for note in part.notes), *reported),
    )


def _refuse_nothing(hosts: Sequence[Host]) -> None:
    if any(host.patroni or any(server["cluster_enabled"] for server in host.valkey) for host in hosts):
        return
    alone = [host.name for host in hosts if host.postgresql]
    if alone:
        raise Refusal(
            f"{listing(alone)}: PostgreSQL runs without Patroni",
            "Use adopt.yml to convert a standalone server to a cluster.",
        )
    raise Refusal(
        f"No Patroni or Valkey cluster is running on {listing(host.name for host in hosts)}",
        "Specify the hosts of a running cluster, and ensure that Ansible can become root on them.",
    )


def _names(hosts: Sequence[Host]) -> dict[str, str]:
    """Map hosts to their new inventory names, which must match the Patroni member names. Raises Refusal."""
    found = {host.name: str((host.patroni.get("config") or {}).get("name") or host.name) for host in hosts}
    twice = sorted({name for name in found.values() if list(found.values()).count(name) > 1})
    if twice:
        both = listing(host for host, name in found.items() if name == twice[0])
        raise Refusal(
            f"{both} share the name {twice[0]}, but inventory host names must be unique", "List each host only once."
        )
    return found


def _cluster_name(patroni: Mapping[str, Host]) -> str:
    scopes = {name: str(host.patroni["config"].get("scope") or "") for name, host in patroni.items()}
    if len(set(scopes.values())) > 1:
        reported = listing(f"{scope} ({name})" for name, scope in scopes.items())
        raise Refusal(
            f"The hosts belong to different Patroni clusters: {reported}",
            "Specify only hosts that belong to the same cluster.",
        )
    for name, host in patroni.items():
        members = [member["name"] for member in (host.patroni.get("members") or [])]
        missing = [member for member in members if member not in patroni]
        if missing:
            raise Refusal(
                f"Cluster {scopes[name]} has members that were not inspected: {listing(missing)} (inspected hosts: {listing(patroni)})",
                "Add the missing hosts to the inventory.",
            )
    return next(iter(scopes.values()), "")


def _cluster(named: Mapping[str, Host], patroni: Mapping[str, Host], fixed: Mapping[str, Any]) -> Part:
    """Return the connection and placement variables, with notes on platform compatibility."""
    notes: list[Note] = []
    per_host = {name: {**host.connection, **_place(name, host, notes)} for name, host in named.items()}
    shared, rest = common(per_host) if len(named) > 1 else ({}, per_host)
    for name in ("ansible_host", "cluster_address", "zone"):
        if name in shared:
            value = shared.pop(name)
            rest = {host: {name: value, **rest.get(host, {})} for host in named}
    for name, host in named.items():
        platform = fixed["cluster_platforms"].get(host.codename)
        if platform is None:
            text = f"{name} runs {host.codename or 'an unknown release'}. The collection supports {listing(fixed['cluster_platforms'])}."
            notes.append(Note("cluster", "decide", "hosts", text))
        elif name in patroni and host.postgresql and int(host.postgresql["version"]) != int(platform["postgresql"]):
            usual = platform["postgresql"]
            text = (
                f"{name} runs PostgreSQL {host.postgresql['version']}, but {host.codename} ships {usual}. "
                "Set cluster_postgresql_version and host_package_source."
            )
            notes.append(Note("cluster", "decide", "cluster_postgresql_version", text))
        if name != host.name:
            notes.append(
                Note(
                    "cluster",
                    "decide",
                    "hosts",
                    f"{host.name} was exported as {name} to match its Patroni member name, which cannot be changed.",
                )
            )
    return Part(variables=shared, hosts=rest, notes=tuple(notes))


def _place(name: str, host: Host, notes: list[Note]) -> dict[str, Any]:
    """Return ansible_host, cluster_address and zone, omitting any that are not needed."""
    reached = str(host.connection.get("ansible_host") or host.name)
    found: dict[str, Any] = {"ansible_host": reached} if reached != name else {}
    address = _address(host)
    if address and address != reached:
        found["cluster_address"] = address
    elif not address and parse_address(reached) is None and host.addresses:
        found["cluster_address"] = host.addresses[0]
        text = f"The configuration for {name} has no IP address, so the host's first address ({host.addresses[0]}) was used."
        notes.append(Note("cluster", "decide", "cluster_address", text))
    zones = {
        str(server["live"].get("availability-zone") or server["declared"].get("availability-zone") or "")
        for server in host.valkey
    }
    if len(zones) == 1 and zones != {""}:
        found["zone"] = zones.pop()
    return found


def _address(host: Host) -> str:
    """Return the IP address advertised by the host's services, or an empty string."""
    config = host.patroni.get("config") or {}
    said = [(config.get(section) or {}).get("connect_address") for section in ("postgresql", "restapi")]
    found = [str(address).rpartition(":")[0].strip("[]") for address in said if address]
    for server in host.valkey:
        found.append(
            str(server["live"].get("cluster-announce-ip") or server["declared"].get("cluster-announce-ip") or "")
        )
    return next((address for address in found if parse_address(address) is not None), "")


def _reached(name: str, host: Host) -> str:
    """Return the address or name by which other hosts reach this one."""
    return _address(host) or str(host.connection.get("ansible_host") or name)


def _postgresql(
    named: Mapping[str, Host], patroni: Mapping[str, Host], defaults: Mapping[str, Any], fixed: Mapping[str, Any]
) -> Part:
    """Return the PostgreSQL and Patroni variables and notes."""
    leader_name = next(
        (name for name, host in patroni.items() if host.postgresql and not host.postgresql["replica"]), ""
    )
    leader = patroni[leader_name] if leader_name else next(iter(patroni.values()))
    dynamic = leader.patroni.get("dynamic") or {}
    config = leader.patroni["config"]
    authentication = (config.get("postgresql") or {}).get("authentication") or {}
    users = [
        str(section["username"])
        for section in authentication.values()
        if isinstance(section, Mapping) and section.get("username")
    ]
    notes = _patroni_notes(patroni, leader_name)
    lines = hba.lines_of(config, dynamic, leader.postgresql.get("hba") or [])
    addresses = [_reached(name, host) for name, host in patroni.items()]
    pools = [
        _reached(name, host) for name, host in named.items() if host.facts.get("pgbouncer") or host.facts.get("haproxy")
    ]
    parts = [
        settings.patroni_variables(dynamic, defaults, fixed["cluster_timings"]),
        settings.parameters(leader, patroni, defaults),
        hba.plan(lines, addresses, pools, users),
        _members(patroni, defaults, fixed),
    ]
    if leader.postgresql:
        parts.append(content.plan(leader.postgresql["users"], leader.postgresql["databases"], users))
    hosts: dict[str, dict[str, Any]] = {}
    for part in parts:
        for name, variables in part.hosts.items():
            hosts.setdefault(name, {}).update(variables)
    own = any(host.patroni.get("own") for host in patroni.values())
    notes += _secrets(authentication, own)
    notes += _hidden(patroni, own)
    notes += [note for part in parts for note in part.notes]
    return Part(_merged([part.variables for part in parts]), hosts, tuple(notes))


def _merged(parts: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    return {name: value for part in parts for name, value in part.items()}


def _members(patroni: Mapping[str, Host], defaults: Mapping[str, Any], fixed: Mapping[str, Any]) -> Part:
    """Return the variables from each member's local configuration."""
    notes: list[Note] = []
    per_host = {}
    for name, host in patroni.items():
        config = host.patroni["config"]
        server = config.get("postgresql") or {}
        watchdog = config.get("watchdog") or {}
        bootstrap = config.get("bootstrap") or {}
        version = host.postgresql.get("version") or (fixed["cluster_platforms"].get(host.codename) or {}).get(
            "postgresql"
        )
        usual = f"/var/lib/postgresql/{version}/{config.get('scope')}"
        found = {
            **_ports(config),
            "patroni_data_dir": server.get("data_dir") if server.get("data_dir") != usual else None,
            "patroni_tags": {
                tag: value for tag, value in (config.get("tags") or {}).items() if value not in (False, None, "")
            }
            or None,
            "patroni_initdb": bootstrap.get("initdb"),
            "patroni_watchdog": _watchdog(watchdog.get("mode", "automatic")),
            "patroni_watchdog_device": watchdog.get("device"),
            "patroni_log_level": _level((config.get("log") or {}).get("level", "INFO")),
        }
        per_host[name] = unlike_default(found, defaults)
        notes += _member_notes(name, config)
    shared, rest = common(per_host)
    tags = shared.pop("patroni_tags", None)
    if tags:
        rest = {name: {**rest.get(name, {}), "patroni_tags": tags} for name in patroni}
    return Part(shared, rest, tuple(dict.fromkeys(notes)))


def _ports(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the advertised ports, with None for any that are missing or ambiguous."""
    etcd = config.get("etcd3") or {}
    hosts = etcd.get("hosts") or etcd.get("host") or []
    hosts = hosts.split(",") if isinstance(hosts, str) else hosts
    ports = {port for port in (str(host).strip().rpartition(":")[2] for host in hosts) if port.isdigit()}
    return {
        "cluster_port_postgresql": _port(config.get("postgresql") or {}),
        "cluster_port_patroni": _port(config.get("restapi") or {}),
        "cluster_port_etcd_client": int(ports.pop()) if len(ports) == 1 else None,
    }


def _port(section: Mapping[str, Any]) -> int | None:
    port = str(section.get("connect_address") or "").rpartition(":")[2]
    return int(port) if port.isdigit() else None


def _watchdog(mode: Any) -> str:
    return "off" if mode in (False, "off") else str(mode)


def _level(level: Any) -> str | None:
    return str(level) if level in ("DEBUG", "INFO", "WARNING", "ERROR") else None


def _member_notes(name: str, config: Mapping[str, Any]) -> list[Note]:
    notes = []

    def note(kind: str, about: str, text: str) -> None:
        notes.append(Note("postgresql", kind, about, text))

    namespace = str(config.get("namespace", "/service/")).strip("/")
    if namespace != "service":
        note(
            "lost",
            "namespace",
            f"Patroni's namespace is /{namespace}/, but the role uses /service/. Move the cluster's etcd keys to /service/.",
        )
    store = next((name for name in _STORES if name in config), "")
    if store:
        note(
            "decide",
            "etcd",
            f"The cluster state is stored in {store}, but this collection requires etcd. Add three hosts to the etcd group.",
        )
    if "etcd" in config:
        note(
            "decide",
            "etcd",
            "Patroni uses version 2 of the etcd API. The role uses version 3, which cannot read the existing keys.",
        )
    server = config.get("postgresql") or {}
    if server.get("callbacks") and not any(
        "/usr/local/lib/holdfast/" in str(path) for path in server["callbacks"].values()
    ):
        note("lost", "callbacks", f"Custom callbacks for {listing(sorted(server['callbacks']))} will no longer run.")
    if server.get("pre_promote"):
        note("lost", "pre_promote", "The custom pre_promote script will no longer run.")
    methods = [
        method
        for method in server.get("create_replica_methods") or []
        if method not in ("basebackup", "copy_site", "pgbackrest")
    ]
    if methods:
        note(
            "lost",
            "create_replica_methods",
            f"Replicas are created with {listing(methods)}. The role uses pgBackRest and basebackup instead.",
        )
    return notes


def _patroni_notes(patroni: Mapping[str, Host], leader: str) -> list[Note]:
    notes = []
    if not leader:
        text = "No writable server was found, so users and databases were read from a replica."
        notes.append(Note("postgresql", "decide", "patroni_standby_cluster", text))
    for name, host in patroni.items():
        if host.patroni.get("error"):
            text = f"Patroni on {name} could not be queried ({host.patroni['error']}), so only its local configuration was read."
            notes.append(Note("postgresql", "decide", "patroni_dynamic_config", text))
        if host.facts.get("postgresql_error"):
            text = f"PostgreSQL on {name} could not be queried ({host.facts['postgresql_error']}), so its databases were not inspected."
            notes.append(Note("postgresql", "decide", "patroni_users", text))
    return notes


def _secrets(authentication: Mapping[str, Any], own: bool) -> list[Note]:
    if own:
        text = (
            "The cluster was deployed with this collection. Use the original inventory's cluster_secrets_dir, which contains the passwords "
            "and the CA. Otherwise, the preflight checks will fail."
        )
        return [Note("cluster", "secret", "cluster_secrets_dir", text)]
    notes = []
    for section, variable, secret in _OWN_SECRETS:
        name = (authentication.get(section) or {}).get("username")
        if name and name != _OWN_NAMES[section]:
            text = f"Patroni's {section} user is {name}. The role will create {_OWN_NAMES[section]}; drop {name} manually afterward."
            notes.append(Note("postgresql", "decide", variable, text))
        elif name:
            text = f"Save the password for {name} as {secret} in cluster_secrets_dir. The running members would reject a new password."
            notes.append(Note("postgresql", "secret", variable, text))
    text = (
        "Member and client certificates will be issued by a new CA (tls_provider: internal) or by your CA (tls_provider: own). "
        "Configure clients to trust the issuing CA before you deploy."
    )
    notes.append(Note("cluster", "decide", "tls_provider", text))
    return notes


def _hidden(patroni: Mapping[str, Host], own: bool) -> list[Note]:
    """Return a note for each omitted secret not already covered by _secrets."""
    expected = (
        "postgresql.authentication.",
        "etcd3.password",
        "etcd.password",
        "restapi.authentication",
        "restapi.keyfile_password",
        "ctl.",
    )
    found = {place for host in patroni.values() for place in host.patroni.get("hidden") or ()}
    return [
        Note("postgresql", "secret", "patroni_dynamic_config", f"{place} contains a secret and was omitted.")
        for place in sorted(found)
        if not place.startswith(expected)
    ]


def _groups(
    named: Mapping[str, Host], patroni: Mapping[str, Host], pools: Mapping[str, Host], servers: Mapping[str, Host]
) -> tuple[dict[str, tuple[str, ...]], list[Note]]:
    etcd = [name for name, host in named.items() if host.facts.get("etcd")]
    backup = [name for name, host in named.items() if host.facts.get("backup") and name not in patroni]
    members = {
        "etcd": etcd,
        "postgresql": list(patroni),
        "balancer": list(pools),
        "valkey": list(servers),
        "backup": backup,
    }
    notes = []
    if patroni and not etcd:
        text = "etcd is not running on any inspected host. Include the etcd hosts in the export, or add three hosts to the etcd group."
        notes.append(Note("cluster", "decide", "etcd", text))
    if patroni and not pools:
        text = "Neither PgBouncer nor HAProxy was found. Without a balancer group, applications must locate the primary themselves."
        notes.append(Note("cluster", "decide", "balancer", text))
    unused = [name for name in named if not any(name in found for found in members.values())]
    if unused:
        notes.append(
            Note(
                "cluster",
                "decide",
                "hosts",
                f"No cluster services are running on {listing(unused)}, so no inventory group was assigned.",
            )
        )
    return {group: tuple(members[group]) for group in KNOWN_GROUPS if members.get(group)}, notes


def _beside_the_name(variables: dict[str, dict[str, Any]]) -> None:
    """Move all cluster_* variables to the cluster area."""
    for area in list(variables):
        for name in [name for name in variables[area] if name.startswith("cluster_") and area != "cluster"]:
            variables["cluster"][name] = variables[area].pop(name)
