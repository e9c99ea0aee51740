# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Convert a running Valkey cluster to inventory variables. No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Any

from .. import own_users
from ..refusal import Refusal
from ..valkey import ranges
from ..valkey.host.config import BUS_PORT_OFFSET, parse_size, same, share_memory
from ..valkey.topology import Node, View, endpoint_text, parse_nodes
from .configuration import rules_key
from .model import Host, Note, Part, common, listing, unlike_default

AREA = "valkey"
_MIB = 1 << 20
_GRAIN = 16 * _MIB
_BOOLEANS = {
    "appendonly": "valkey_appendonly",
    "cluster-require-full-coverage": "valkey_require_full_coverage",
    "cluster-allow-replica-migration": "valkey_replica_migration",
}
_NUMBERS = {"cluster-node-timeout": "valkey_node_timeout", "min-replicas-to-write": "valkey_min_replicas_to_write"}
_TEXTS = {
    "maxmemory-policy": "valkey_maxmemory_policy",
    "appendfsync": "valkey_appendfsync",
    "repl-backlog-size": "valkey_backlog_size",
    "bind": "valkey_bind",
}
_SERVER_DEFAULTS = {
    "appendonly": "no",
    "cluster-require-full-coverage": "yes",
    "cluster-allow-replica-migration": "yes",
    "cluster-node-timeout": "15000",
    "min-replicas-to-write": "0",
    "maxmemory-policy": "noeviction",
    "appendfsync": "everysec",
    "save": "3600 1 300 100 60 10000",
}
# The role manages these settings because its units, certificates and users depend on them.
_ROLES_OWN = frozenset(
    (
        "aclfile",
        "availability-zone",
        "client-output-buffer-limit",
        "cluster-announce-bus-port",
        "cluster-announce-human-nodename",
        "cluster-announce-ip",
        "cluster-announce-port",
        "cluster-announce-tls-port",
        "cluster-config-file",
        "cluster-enabled",
        "cluster-port",
        "daemonize",
        "dir",
        "include",
        "logfile",
        "masteruser",
        "maxmemory",
        "pidfile",
        "port",
        "primaryuser",
        "protected-mode",
        "replicaof",
        "slaveof",
        "shutdown-on-sigterm",
        "supervised",
        "tls-auth-clients",
        "tls-ca-cert-file",
        "tls-cert-file",
        "tls-cluster",
        "tls-key-file",
        "tls-port",
        "tls-protocols",
        "tls-replication",
        "unixsocket",
        "unixsocketperm",
        "user",
        *_BOOLEANS,
        *_NUMBERS,
        *_TEXTS,
        "save",
    )
)
# Settings to query in addition to those in the server's configuration file.
ASKED = frozenset((*_ROLES_OWN, "cluster-announce-hostname")) - {"user", "include"}
# Values hardcoded in the role's template.
_TEMPLATE = {"latency-monitor-threshold": "100", "shutdown-timeout": "10"}


def plan(hosts: Mapping[str, Host], defaults: Mapping[str, Any]) -> Part:
    """Return the variables for one Valkey cluster, given its hosts by inventory name. Raises Refusal."""
    servers = [(name, server) for name, host in hosts.items() for server in host.valkey if server["cluster_enabled"]]
    notes = [
        Note(
            AREA,
            "lost",
            "valkey_instances",
            f"{name}:{server['port']} is not part of a cluster. Standalone servers cannot be exported.",
        )
        for name, host in hosts.items()
        for server in host.valkey
        if not server["cluster_enabled"]
    ]
    if not servers:
        return Part(notes=tuple(notes))
    view = _view(servers, hosts)
    settings = {f"{name}:{server['port']}": _settings(server, defaults) for name, server in servers}
    shared, single = common(settings)
    variables, reported = _shape(view, servers)
    notes += reported
    notes += _server_notes(servers)
    users, reported = _users(servers, defaults)
    variables |= {**shared, **users}
    per_host, reported_memory = _instances(hosts, view, single, defaults)
    notes += [*reported, *reported_memory]
    own, rest = common(per_host)
    return Part(unlike_default({**variables, **own}, defaults), rest, tuple(dict.fromkeys(notes)))


def _view(servers: list[tuple[str, Mapping[str, Any]]], hosts: Mapping[str, Host]) -> View:
    """Return the first server's view of the cluster. Raises Refusal if a node's host was not inspected."""
    views = [parse_nodes(str(server["nodes"])) for _name, server in servers]
    ids = [{node.id for node in view.nodes if not node.failed and node.has_address} for view in views]
    for (name, server), own in zip(servers[1:], ids[1:], strict=True):
        if not own & ids[0]:
            first, port = servers[0][0], servers[0][1]["port"]
            raise Refusal(
                f"{first}:{port} and {name}:{server['port']} belong to different Valkey clusters",
                "Specify only hosts that belong to the same cluster.",
            )
    seen = {node.id for view in views for node in view.nodes if node.myself}
    missing = [_where(node) for node in views[0].nodes if node.id not in seen and not node.failed and node.has_address]
    if missing:
        raise Refusal(
            f"Some Valkey nodes were not inspected: {listing(missing)} (inspected hosts: {listing(hosts)})",
            "Add the missing hosts to the inventory.",
        )
    return views[0]


def _where(node: Node) -> str:
    """Return a node's address:port. Over a Unix socket, Valkey reports the plaintext port, which is 0 if disabled."""
    return endpoint_text(node.address or node.hostname, node.port or node.bus_port - BUS_PORT_OFFSET)


def _value(server: Mapping[str, Any], name: str, missing: str = "") -> str:
    """Return a setting's live value, or the file's value if the live one is unavailable or equivalent."""
    live, declared = server["live"].get(name), server["declared"].get(name)
    if live is None:
        return str(missing if declared is None else declared)
    if declared is not None and same(name, str(declared), str(live)):
        return str(declared)
    return _size_text(str(live)) if name in ("repl-backlog-size", "maxmemory") else str(live)


def _size_text(text: str) -> str:
    size = parse_size(text)
    if not size:
        return text
    for unit, bytes_ in (("gb", 1 << 30), ("mb", 1 << 20), ("kb", 1 << 10)):
        if size % bytes_ == 0:
            return f"{size // bytes_}{unit}"
    return text


def _settings(server: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    """Convert one server's settings to inventory variables."""
    found: dict[str, Any] = {}
    for name, variable in _BOOLEANS.items():
        found[variable] = _value(server, name, _SERVER_DEFAULTS[name]) == "yes"
    for name, variable in _NUMBERS.items():
        found[variable] = int(_value(server, name, _SERVER_DEFAULTS[name]))
    for name, variable in _TEXTS.items():
        value = _value(server, name, _SERVER_DEFAULTS.get(name, str(defaults[variable])))
        found[variable] = defaults[variable] if same(name, str(defaults[variable]), value) else value
    words = _value(server, "save", _SERVER_DEFAULTS["save"]).replace('""', "").split()
    found["valkey_save"] = [" ".join(pair) for pair in zip(words[::2], words[1::2], strict=False)]
    limit = _replica_limit(server)
    if limit and not same(
        "client-output-buffer-limit", f"replica {defaults['valkey_replica_buffer']}", f"replica {limit}"
    ):
        found["valkey_replica_buffer"] = limit
    more = {
        name: _value(server, name)
        for name in server["declared"]
        if name not in _ROLES_OWN and _value(server, name) != _TEMPLATE.get(name)
    }
    if more:
        found["valkey_settings"] = more
    return found


def _replica_limit(server: Mapping[str, Any]) -> str:
    words = _value(server, "client-output-buffer-limit").split()
    for index, word in enumerate(words):
        if word in ("replica", "slave"):
            return " ".join(
                _size_text(part) if place < 2 else part for place, part in enumerate(words[index + 1 : index + 4])
            )
    return ""


def _shape(view: View, servers: list[tuple[str, Mapping[str, Any]]]) -> tuple[dict[str, Any], list[Note]]:
    """Return (valkey_replicas, notes about node placement)."""
    notes = []
    home = {
        node.id: name for name, server in servers for node in parse_nodes(str(server["nodes"])).nodes if node.myself
    }
    primaries = [node for node in view.nodes if node.is_primary and node.slots and not node.failed]
    replicas = Counter(node.primary_id for node in view.nodes if node.is_replica and not node.failed)
    counts = [replicas[node.id] for node in primaries]
    number = min(counts, default=0)
    gone = [_where(node) for node in view.nodes if node.failed or not node.has_address]
    if gone:
        notes.append(
            Note(
                AREA,
                "decide",
                "valkey_instances",
                f"Failed nodes are still registered in the cluster and were not exported: {listing(gone)}.",
            )
        )
    if len(set(counts)) > 1:
        text = f"Replica counts differ between primaries ({listing(sorted(set(counts)))}). The role will equalize them."
        notes.append(Note(AREA, "decide", "valkey_replicas", text))
    together = [
        _where(node)
        for node in view.nodes
        if node.is_replica and home.get(node.id) == home.get(node.primary_id or "", "")
    ]
    if together:
        text = (
            f"Some replicas run on their primary's host: {listing(together)}. The role will move them to other hosts."
        )
        notes.append(Note(AREA, "decide", "valkey_replicas", text))
    covered = sum(ranges.count(node.slots) for node in primaries)
    if covered != ranges.SLOT_COUNT:
        notes.append(
            Note(
                AREA,
                "decide",
                "valkey_instances",
                f"{ranges.SLOT_COUNT - covered} slots are unassigned. Repair the cluster first.",
            )
        )
    return {"valkey_replicas": number}, notes


def _server_notes(servers: list[tuple[str, Mapping[str, Any]]]) -> list[Note]:
    notes = []

    def note(kind: str, about: str, text: str, found: list[str]) -> None:
        if found:
            notes.append(Note(AREA, kind, about, f"{text} Affected: {listing(found)}."))

    where = {f"{name}:{server['port']}": server for name, server in servers}
    plain = [name for name, server in where.items() if _value(server, "port", "0") != "0"]
    note(
        "decide",
        "valkey_settings",
        "Clients can connect without TLS. The role will require TLS on the same port.",
        plain,
    )
    demanding = [
        name
        for name, server in where.items()
        if _value(server, "tls-port", "0") != "0" and _value(server, "tls-auth-clients", "yes") == "yes"
    ]
    note(
        "decide",
        "valkey_client_certificates",
        "The cluster currently requires client certificates. "
        "Unless this variable is true, the role uses passwords over TLS and rejects client certificates.",
        demanding,
    )
    redis = [name for name, server in where.items() if server["program"] == "redis-server"]
    note(
        "decide",
        "valkey_instances",
        "The cluster runs Redis. The role deploys Valkey, which can load data from Redis 7.2 and earlier.",
        redis,
    )
    moved = [
        f"{name} {_value(server, 'dir')}"
        for name, server in where.items()
        if _value(server, "dir").rstrip("/") not in ("", f"/var/lib/valkey/{server['port']}")
    ]
    note(
        "decide",
        "valkey_instances",
        "The role requires a different data directory, /var/lib/valkey/PORT. Add new instances, then remove the old ones.",
        moved,
    )
    blind = [f"{name}: {server['error']}" for name, server in where.items() if server["error"]]
    note(
        "decide",
        "valkey_settings",
        "Login failed, so settings were read from the configuration files and do not include runtime changes.",
        blind,
    )
    modules = [name for name, server in where.items() if "loadmodule" in server["declared"]]
    note("decide", "valkey_settings", "Install the modules listed in loadmodule on every host.", modules)
    return notes


def _users(
    servers: list[tuple[str, Mapping[str, Any]]], defaults: Mapping[str, Any]
) -> tuple[dict[str, Any], list[Note]]:
    """Return (valkey_users, notes) from the first server. All nodes must have the same users."""
    first_name, first = servers[0]
    notes = []
    order = [user["name"] for user in first["declared_users"]]
    listed = sorted(first["users"], key=lambda user: order.index(user["name"]) if user["name"] in order else len(order))
    known = {user["name"]: user for user in listed}
    for name, server in servers[1:]:
        if {user["name"] for user in server["users"]} != known.keys():
            notes.append(
                Note(
                    AREA,
                    "decide",
                    "valkey_users",
                    f"{name}:{server['port']} and {first_name}:{first['port']} have different users.",
                )
            )
    found = []
    for user in known.values():
        if user["name"] in own_users.VALKEY:
            notes += _own_user(user)
            continue
        if not user["enabled"]:
            notes.append(Note(AREA, "lost", "valkey_users", f"{user['name']} is disabled."))
            continue
        written = next(
            (each["rules"] for each in first["declared_users"] if each["name"] == user["name"]), user["rules"]
        )
        text = written if rules_key(written) == rules_key(user["rules"]) else user["rules"]
        rules = {} if rules_key(text) == rules_key(str(defaults["valkey_user_rules"])) else {"rules": text}
        found.append({"name": user["name"], **rules})
        text = (
            f"Before the first run, save the password for {user['name']} as valkey_user_{user['name']} in cluster_secrets_dir. "
            "Otherwise, a new password will be generated and application logins will fail."
        )
        notes.append(Note(AREA, "secret", "valkey_users", text))
        if user["passwords"] > 1:
            notes.append(
                Note(
                    AREA,
                    "secret",
                    "valkey_previous_passwords",
                    f"{user['name']} has {user['passwords']} passwords. List the older ones in this variable.",
                )
            )
        if user["nopass"]:
            notes.append(
                Note(
                    AREA,
                    "decide",
                    "valkey_users",
                    f"{user['name']} currently has no password. The role will require one.",
                )
            )
    return ({"valkey_users": found} if found else {}), notes


def _own_user(user: Mapping[str, Any]) -> list[Note]:
    if user["name"] == "default":
        text = (
            "The role will disable the default user. If any clients use it, add a dedicated user to valkey_users first."
        )
        return [Note(AREA, "decide", "valkey_users", text)] if user["enabled"] else []
    if user["name"] in ("admin", "replication"):
        text = f"Save the password for {user['name']} as valkey_{user['name']} in cluster_secrets_dir."
        return [Note(AREA, "secret", f"cluster_valkey_{user['name']}_password", text)]
    return []


def _instances(
    hosts: Mapping[str, Host], view: View, single: Mapping[str, Mapping[str, Any]], defaults: Mapping[str, Any]
) -> tuple[dict[str, dict[str, Any]], list[Note]]:
    """Return (valkey_instances and memory by host, notes)."""
    weights, notes = _weights(view)
    found: dict[str, dict[str, Any]] = {}
    for name, host in hosts.items():
        servers = [server for server in host.valkey if server["cluster_enabled"]]
        if not servers:
            continue
        memory, fixed = _memory(host, servers)
        instances = []
        for server in sorted(servers, key=lambda each: int(each["port"])):
            port = int(server["port"])
            own = next(
                (
                    weights[node.id]
                    for node in parse_nodes(str(server["nodes"])).nodes
                    if node.myself and node.id in weights
                ),
                None,
            )
            # Values that differ between servers must be exported as per-instance settings.
            settings = _as_settings(single.get(f"{name}:{port}", {}))
            entry = {"port": port, "maxmemory": fixed.get(port), "weight": own, "settings": settings or None}
            instances.append({key: value for key, value in entry.items() if value is not None})
            notes += _port_notes(name, server)
        found[name] = {"valkey_instances": instances, **memory}
        unlimited = [f"{name}:{server['port']}" for server in servers if _value(server, "maxmemory", "0") == "0"]
        if unlimited:
            text = f"maxmemory is not set on {listing(unlimited)}. The role will derive it from valkey_memory_fraction."
            notes.append(Note(AREA, "decide", "valkey_memory_fraction", text))
    return found, notes


def _port_notes(name: str, server: Mapping[str, Any]) -> list[Note]:
    me = parse_nodes(str(server["nodes"])).myself
    if me.bus_port in (0, int(server["port"]) + BUS_PORT_OFFSET):
        return []
    return [
        Note(
            AREA,
            "lost",
            "valkey_instances",
            f"{name}:{server['port']} uses cluster bus port {me.bus_port}. The role uses the client port + {BUS_PORT_OFFSET}.",
        )
    ]


def _as_settings(single: Mapping[str, Any]) -> dict[str, Any]:
    names = {variable: name for table in (_BOOLEANS, _NUMBERS, _TEXTS) for name, variable in table.items()}
    found = {names[variable]: value for variable, value in single.items() if variable in names}
    if "valkey_save" in single:
        found["save"] = " ".join(single["valkey_save"])
    if "valkey_replica_buffer" in single:
        found["client-output-buffer-limit"] = f"replica {single['valkey_replica_buffer']}"
    return {**found, **single.get("valkey_settings", {})}


def _memory(host: Host, servers: list[Mapping[str, Any]]) -> tuple[dict[str, Any], dict[int, str]]:
    """Return (variables, maxmemory by port), preferring a valkey_memory_fraction that reproduces the current limits.

    The role default is 0.2 on PostgreSQL hosts and 0.6 elsewhere.
    """
    sizes = {int(server["port"]): parse_size(_value(server, "maxmemory", "0")) or 0 for server in servers}
    if not any(sizes.values()):
        return {}, {}
    usual = 0.2 if host.patroni or host.postgresql else 0.6
    total = host.memory * _MIB
    guess = round(sum(sizes.values()) / total, 2) if total else 0.0
    for fraction in (usual, guess):
        if _explains(fraction, total, sizes):
            return ({} if fraction == usual else {"valkey_memory_fraction": fraction}), {}
    return {}, {port: _size_text(str(size)) for port, size in sizes.items() if size}


def _explains(fraction: float, total: int, sizes: Mapping[int, int]) -> bool:
    try:
        shares = share_memory(total, fraction, dict.fromkeys(sizes))
    except Refusal:
        return False
    return all(abs(shares[port] - size) <= _GRAIN for port, size in sizes.items()) and 0 < fraction <= 1


def _weights(view: View) -> tuple[dict[str, float], list[Note]]:
    """Return primary weights that preserve an uneven slot distribution."""
    counts = {
        node.id: ranges.count(node.slots) for node in view.nodes if node.is_primary and not node.failed and node.slots
    }
    if not counts or max(counts.values()) - min(counts.values()) <= 1:
        return {}, []
    even = ranges.SLOT_COUNT / len(counts)
    text = "Slots are unevenly distributed. The exported weights approximate this layout. Remove them to rebalance with site.yml."
    return {node: round(count / even, 3) for node, count in counts.items()}, [
        Note(AREA, "decide", "valkey_instances", text)
    ]
