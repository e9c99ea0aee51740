# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The plan of the role `valkey`: nodes, ACL users and helper programs. No I/O."""

from __future__ import annotations

from ..urls import uri_host
from . import secrets
from .cluster import Cluster, Host, Plan, only

# The target of an atomic slot migration runs the source's writes as the replication user, and checks them against its ACL.
# Source: https://valkey.io/blog/atomic-slot-migration-acl-requirements/, confirmed with Valkey 9.1.2.
SLOT_IMPORT_RULES = "~* +cluster|syncslots +select +multi +exec +@write -flushall -flushdb -swapdb -migrate -function"
# The ACL rules of the collection's own users. valkey_config keeps the text in braces only for that version and later ones.
RULES = {
    "admin": "~* &* +@all",
    # valkey-yield needs INFO.
    "replication": f"resetchannels -@all +psync +replconf +ping +info{{since 9.0: {SLOT_IMPORT_RULES}}}",
    "respread": "resetchannels -@all +cluster|nodes +cluster|failover +info",
    # The exporter cannot read the configuration, which includes the replication password.
    "monitor": "resetchannels -@all +ping +info +cluster|info +cluster|nodes +client|setname +client|setinfo +slowlog|len"
    " +latency|latest +latency|histogram",
    "watcher": "resetchannels -@all +ping +info +cluster|info +cluster|nodes +cluster|countkeysinslot +select +function|list"
    " +config|get +client|setinfo",
    # A backup reads the replication stream, pauses writes, and samples keys.
    "backup": "~* resetchannels -@all +psync +replconf +ping +info +cluster|nodes +client|pause +client|unpause +client|setinfo"
    " +acl|list +config|get +select +randomkey +type +memory|usage +dump +pexpiretime +get +lrange +smembers +hgetall +zrange +xrange",
}


def connection(host: Host) -> Plan:
    """Return the options with which the Valkey modules connect from a host."""
    return {"username": "admin", "password": secrets.password("valkey_admin"), "tls": True, **host.client_tls("valkey")}


def nodes(cluster: Cluster, host: Host) -> list[Plan]:
    """Return the instances that stay in the cluster."""
    gone = (*host["valkey_leaving_hosts"], *host["valkey_dead_hosts"])
    return cluster.valkey_nodes(name for name in cluster.group("valkey") if name not in gone)


def sockets(host: Host) -> list[str]:
    """Return the Unix sockets of the host's instances."""
    return [f"/run/valkey-{port}/valkey.sock" for port in host.valkey_ports]


def plan(cluster: Cluster, host: Host) -> Plan:
    """Return the section. Only a Valkey host gets the configuration."""
    staying, listed = nodes(cluster, host), host["groups"].get("valkey", ())
    passwords = secrets.user_passwords(host, "valkey_users", "valkey_user_")
    running = [node for node in staying if node["host"] not in host["cluster_hosts_down"]]
    common = {
        "connection": connection(host),
        "nodes": staying,
        "declared_passwords": passwords,
        "endpoints": [f"{uri_host(node['address'])}:{node['port']}" for node in running],
        "generated_users": [name for name, reference in passwords.items() if reference[secrets.KEY] == "generated"],
    }
    if not host.runs("valkey"):
        return common
    options = host.variables.get("__options", {})
    lost = [options.get("replace_node_host"), *only(options.get("remove_node_dead"), options.get("remove_node_host"))]
    leaving = [
        name
        for name in listed
        if name in (*host["valkey_leaving_hosts"], options.get("remove_node_host")) and name not in lost
    ]
    own = [
        "admin",
        "replication",
        *only(host["valkey_respread"], "respread"),
        *only(host.monitored, "monitor", "watcher"),
    ]
    own += only(host["groups"].get("backup"), "backup")
    respread = {
        "username": "respread",
        "password": _own_password("respread"),
        "replicas": int(host["valkey_replicas"]),
        "quiet": int(host["valkey_respread_after"]),
        "sockets": sockets(host),
        "nodes": staying,
    }
    drop_in = {"path": "/etc/systemd/system/valkey-server@.service.d/holdfast.conf", "template": "holdfast.conf.j2"}
    return {
        **common,
        # Leaving nodes hand their slots over to the others.
        "declared_nodes": staying + [{**node, "state": "absent"} for node in cluster.valkey_nodes(leaving)],
        "lost_nodes": cluster.valkey_nodes(name for name in listed if name in lost),
        "surviving_nodes": [node for node in staying if node["host"] not in lost],
        "ports": host.valkey_ports,
        "units": [{"name": f"valkey-server@{port}.service", "enabled": True} for port in host.valkey_ports],
        "paths": [
            path
            for port in host.valkey_ports
            for path in (f"/etc/valkey/valkey-{port}.conf", f"/var/lib/valkey/{port}")
        ],
        "acl": [
            *(_user(name, _own_password(name), f"valkey_{name}", RULES[name]) for name in own),
            *(
                _user(
                    user["name"],
                    passwords[user["name"]],
                    f"valkey_user_{user['name']}",
                    user.get("rules") or host["valkey_user_rules"],
                )
                for user in host.declared.lists["valkey_users"]
            ),
        ],
        "other_admin_passwords": _other_passwords("admin", "valkey_admin"),
        "secrets": [*(f"valkey_{name}" for name in own), *secrets.generated_names(passwords)],
        "yield_program": host.program("valkey-yield", files=[drop_in]),
        "respread_program": host.program("valkey-respread", user="valkey", sensitive=True, settings=respread),
    }


def _own_password(user: str) -> Plan:
    return secrets.generated("valkey_respread") if user == "respread" else secrets.password(f"valkey_{user}")


def _other_passwords(user: str, secret: str) -> list[Plan]:
    """During a rotation, the previous and the next password are valid too."""
    rotating = secrets.existing(f"{secret}.next", f"{secret}.previous")
    return [secrets.variable("valkey_previous_passwords", user, default=[]), rotating]


def _user(name: str, password: Plan, secret: str, rules: str) -> Plan:
    return {"name": name, "passwords": [password, *_other_passwords(name, secret)], "rules": rules}
