# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan for the `valkey` role: nodes, ACL users and agents. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable

from ...module_utils.errors import OperationError
from ..urls import format_uri_host
from . import secrets
from .cluster import Cluster, ClusterHost, Section, ValkeyNode, include_if
from .schema import coerce_to_mapping, to_list
from .services import SENTINEL_UNIT, SERVICES, define_helper, list_helper_names

# The target of an atomic slot migration runs the source's writes as the replication user, and checks them against its ACL.
# Source: https://valkey.io/blog/atomic-slot-migration-acl-requirements/, confirmed with Valkey 9.1.2.
SLOT_IMPORT_RULES = "~* +cluster|syncslots +select +multi +exec +@write -flushall -flushdb -swapdb -migrate -function"
# The ACL rules of the collection's own users. valkey_config keeps the text in braces only for that version and later ones.
RULES = {
    "admin": "~* &* +@all",
    # valkey-yield inspects the other servers, and promotes a replica of its own.
    "replication": "resetchannels -@all +psync +replconf +ping +info +cluster|nodes +cluster|failover"
    f"{{since 9.0: {SLOT_IMPORT_RULES}}}",
    "respread": "resetchannels -@all +cluster|nodes +cluster|failover +info",
    # The exporter cannot read the configuration, which includes the replication password.
    "monitor": "resetchannels -@all +ping +info +cluster|info +cluster|nodes +client|setname +client|setinfo +slowlog|len"
    " +latency|latest +latency|histogram",
    "watcher": "resetchannels -@all +ping +info +cluster|info +cluster|nodes +cluster|countkeysinslot +select +function|list"
    " +config|get +client|setinfo",
    # A backup reads the replication stream, pauses writes, and samples keys.
    "backup": "~* resetchannels -@all +psync +replconf +ping +info +cluster|nodes +client|pause +client|unpause +client|setinfo"
    " +acl|list +config|get +select +randomkey +type +memory|usage +dump +pexpiretime +get +lrange +smembers +hgetall +zrange +xrange",
    # Without CONFIG REWRITE, the server rejects the whole transaction that promotes it.
    "sentinel": "resetchannels &__sentinel__:hello -@all +multi +exec +slaveof +replicaof +ping +info +role +subscribe +publish"
    " +config|rewrite +client|setname +client|kill +script|kill",
}
# Sentinel needs separate rules because it rejects rules for commands it does not implement. Other users can only discover servers.
SENTINEL_RULES = {
    "admin": "&* +@all",
    "sentinel": "&__sentinel__:hello -@all +ping +publish +client|setname +sentinel|is-master-down-by-addr"
    " +sentinel|is-primary-down-by-addr",
    "sentinel_check": "-@all +sentinel|get-master-addr-by-name",
}
DISCOVERY_RULES = (
    "&+switch-master -@all +hello +ping +info +role +subscribe +client|setname +client|setinfo +client|id +sentinel|master"
    " +sentinel|masters +sentinel|replicas +sentinel|slaves +sentinel|sentinels +sentinel|get-master-addr-by-name"
)
SENTINEL_FILES = {
    "sentinel.conf.j2": "/etc/valkey/sentinel-holdfast.conf",
    "users.acl.j2": "/etc/valkey/sentinel-users.acl",
    "sentinel.service.conf.j2": f"/etc/systemd/system/{SENTINEL_UNIT}.d/holdfast.conf",
}
# The findings that stop a rolling operation.
BLOCKING_RULES = [
    "node_unreachable",
    "node_not_joined",
    "node_failed",
    "node_suspected",
    "topology_disagreement",
    "slots_uncovered",
    "slots_two_owners",
    "slots_open",
    "primaries_too_few",
    "replicas_missing",
    "replica_link_down",
    "replica_lag",
    "primary_missing",
    "replica_misdirected",
    "sentinel_unhealthy",
]
YIELD = (
    "/usr/bin/setpriv --reuid valkey --regid valkey --init-groups --no-new-privs"
    " /usr/bin/python3 -I /usr/local/lib/holdfast/programs/valkey-yield"
)


def build_connection_options(host: ClusterHost) -> Section:
    """Return a host's connection options for the Valkey modules."""
    return {
        "username": "admin",
        "password": secrets.build_password_ref("valkey_admin"),
        "tls": True,
        **host.build_tls_options("valkey"),
        **build_sentinel_option(host),
    }


def build_sentinel_option(host: ClusterHost) -> Section:
    """Return the option that selects replication mode in modules and agents, if applicable."""
    return {"sentinel_port": host.ports["valkey_sentinel"]} if host.has_valkey_replication else {}


def format_endpoints(listed: Iterable[ValkeyNode]) -> list[str]:
    """Return nodes as address:port."""
    return [f"{format_uri_host(node['address'])}:{node['port']}" for node in listed]


def build_haproxy_listeners_option(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the option that lists the balancers' Valkey listeners, if they have any."""
    listed = [
        f"{format_uri_host(one)}:{host.ports['haproxy_valkey']}"
        for one in cluster.map_host_addresses(host, "balancer").values()
    ]
    return {"balancers": listed} if host.has_valkey_replication else {}


def list_nodes_after_removal(cluster: Cluster, host: ClusterHost) -> list[ValkeyNode]:
    """Return the instances that stay in the cluster."""
    gone = (*host.settings.valkey_leaving_hosts, *host.settings.valkey_dead_hosts)
    return cluster.list_valkey_nodes(name for name in cluster.list_host_names("valkey") if name not in gone)


def list_unix_sockets(host: ClusterHost) -> list[str]:
    """Return the Unix sockets of the host's instances."""
    return [f"/run/valkey-{port}/valkey.sock" for port in host.valkey_ports]


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section. Only a Valkey host gets the configuration."""
    settings = host.settings
    staying, listed = list_nodes_after_removal(cluster, host), host.inventory_groups.get("valkey", ())
    passwords = secrets.build_user_password_refs(settings.declared_objects.valkey_users, "valkey_users", "valkey_user_")
    running = [node for node in staying if node["host"] not in settings.cluster_hosts_down]
    common: Section = {
        "connection": build_connection_options(host),
        "nodes": staying,
        "declared_passwords": passwords,
        # The Sentinel majority is calculated over all hosts, including those that are down.
        "endpoints": format_endpoints(staying if host.has_valkey_replication else running),
        **build_haproxy_listeners_option(cluster, host),
        "generated_users": [name for name, reference in passwords.items() if reference[secrets.KEY] == "generated"],
    }
    if not host.is_in_group("valkey"):
        return common
    options = settings.playbook_options
    lost = [
        options.get("replace_node_host"),
        *include_if(options.get("remove_node_dead"), options.get("remove_node_host")),
    ]
    leaving = [
        name
        for name in listed
        if name in (*settings.valkey_leaving_hosts, options.get("remove_node_host")) and name not in lost
    ]
    own = [
        "admin",
        "replication",
        *include_if("valkey-respread" in list_helper_names(host), "respread"),
        *include_if(host.has_valkey_replication, "sentinel"),
        *include_if(host.is_monitored, "monitor", "watcher"),
    ]
    own += include_if(cluster.backup_host_names, "backup")
    rebalance = {
        "username": "respread",
        "password": _build_system_password_ref("respread"),
        "replicas": settings.valkey_replicas,
        "quiet": settings.valkey_rebalance_delay,
        "sockets": list_unix_sockets(host),
        "nodes": staying,
    }
    drop_in = {"path": "/etc/systemd/system/valkey-server@.service.d/holdfast.conf", "template": "holdfast.conf.j2"}
    acl = [
        *(_build_acl_user(name, _build_system_password_ref(name), f"valkey_{name}", RULES[name]) for name in own),
        *(
            _build_acl_user(
                user["name"],
                passwords[user["name"]],
                f"valkey_user_{user['name']}",
                _deny_sentinel_channel(host, user.get("rules") or settings.valkey_user_rules),
            )
            for user in settings.declared_objects.valkey_users
        ),
    ]
    section: Section = {
        **common,
        # Slots are migrated from departing nodes to the remaining ones.
        "declared_nodes": [*staying, *({**node, "state": "absent"} for node in cluster.list_valkey_nodes(leaving))],
        "lost_nodes": cluster.list_valkey_nodes(name for name in listed if name in lost),
        "surviving_nodes": [node for node in staying if node["host"] not in lost],
        "blocking_rules": BLOCKING_RULES,
        "ports": host.valkey_ports,
        "units": [{"name": SERVICES["valkey"].unit.format(port=port), "enabled": True} for port in host.valkey_ports],
        "paths": [
            path
            for port in host.valkey_ports
            for path in (f"/etc/valkey/valkey-{port}.conf", f"/var/lib/valkey/{port}")
        ],
        "acl": acl,
        "other_admin_passwords": _build_old_and_new_password_refs("admin", "valkey_admin"),
        "secrets": [*(f"valkey_{name}" for name in own), *(f"valkey_user_{name}" for name in passwords)],
        "yield_command": YIELD,
        "yield_program": define_helper(
            host, "valkey-yield", files=[drop_in], user="valkey", settings={"nodes": sorted(format_endpoints(staying))}
        ),
        "rebalance_program": define_helper(host, "valkey-respread", user="valkey", sensitive=True, settings=rebalance),
    }
    if host.has_valkey_replication:
        section |= _build_replication_overrides(cluster, host, section, acl)
    return section


def _build_replication_overrides(cluster: Cluster, host: ClusterHost, section: Section, acl: list[Section]) -> Section:
    """Return the keys that replication mode adds to or overrides in a Valkey host's section."""
    if len(host.valkey_ports) != 1:
        raise OperationError(
            f"{host.name} has {len(host.valkey_ports)} valkey_instances",
            "Replication mode requires exactly one instance per host.",
        )
    node = f"{format_uri_host(host.address)}:{host.valkey_ports[0]}"
    nodes = sorted(format_endpoints(list_nodes_after_removal(cluster, host)))
    group = {"name": host.settings.cluster_name, "node": node, "nodes": nodes, **build_sentinel_option(host)}
    check = _build_acl_user("sentinel_check", _build_system_password_ref("sentinel_check"), "valkey_sentinel_check", "")
    users = [{**user, "rules": SENTINEL_RULES.get(str(user["name"]), DISCOVERY_RULES)} for user in (*acl, check)]
    private = {"group": "valkey", "mode": "0640", "sensitive": True, "vars": {"sentinel_acl_users": users}}
    certificates = [
        host.locate_certificate("valkey.pem"),
        host.locate_certificate("both-ca.crt" if host.settings.valkey_client_certificates else "ca.crt"),
    ]
    return {
        "node": node,
        # Including the host that remove_node.yml is removing.
        "members": format_endpoints(cluster.list_valkey_nodes(host.inventory_groups["valkey"])),
        "secrets": [*to_list(section["secrets"]), "valkey_sentinel_check"],
        # A replica waits for the primary, whose host Ansible may not have reached yet.
        "units": [{**coerce_to_mapping(unit), "no_block": True} for unit in to_list(section["units"])],
        "paths": [*to_list(section["paths"]), *SENTINEL_FILES.values()],
        "yield_program": {**coerce_to_mapping(section["yield_program"]), "settings": group},
        "sentinel_password": _build_system_password_ref("sentinel"),
        "sentinel_files": [
            {"path": path, "template": template, **(private if path.startswith("/etc/valkey") else {})}
            for template, path in SENTINEL_FILES.items()
        ],
        "sentinel_unit": {
            "name": SENTINEL_UNIT,
            "enabled": True,
            # Sentinel has no CONFIG SET, so it loads certificates only at startup.
            "restart_on": [
                *SENTINEL_FILES.values(),
                *certificates,
                "/etc/holdfast/valkey-yield.json",
                "/usr/bin/valkey-sentinel",
            ],
            "guard": [
                "env",
                f"HOSTS_DOWN={len(cluster.list_down_hosts(host, 'valkey'))}",
                *YIELD.split(),
                "spare",
                f"/etc/valkey/valkey-{host.valkey_ports[0]}.conf",
            ],
            "guard_timeout": 60,
            "defer": ["restart"],
        },
    }


def _deny_sentinel_channel(host: ClusterHost, rules: str) -> str:
    """Prevent an unrestricted user from publishing to the Sentinel channel. ACLs cannot deny a channel, so allow all the others."""
    # The ACL file has one line for each user, but the inventory may use a YAML block.
    rules = " ".join(rules.split())
    unrestricted = "&* +@all" in rules and not re.search(r"pub|reset|nocommands|-@all|-@fast|\(", rules)
    return (
        f"{rules} -publish (+publish &[^_]* &_[^_]* &__[^s]*)"
        if unrestricted and host.has_valkey_replication
        else rules
    )


def _build_system_password_ref(user: str) -> Section:
    if user in ("respread", "sentinel", "sentinel_check"):
        return secrets.build_generated_secret_ref(f"valkey_{user}")
    return secrets.build_password_ref(f"valkey_{user}")


def _build_old_and_new_password_refs(user: str, secret: str) -> list[Section]:
    """Return references to the previous and next passwords, which are also valid during a rotation."""
    rotating = secrets.build_existing_secrets_ref(f"{secret}.next", f"{secret}.previous")
    return [secrets.build_variable_ref("valkey_previous_passwords", user, default=[]), rotating]


def _build_acl_user(name: str, password: Section, secret: str, rules: str) -> Section:
    return {"name": name, "passwords": [password, *_build_old_and_new_password_refs(name, secret)], "rules": rules}
